package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/backup/site"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// trialFlushTime limits the flush of the sinks before a switch. It finds a failing one while the site still serves.
const trialFlushTime = 15 * time.Second

// conflictf returns the refusal of a request that the state of the sites does not allow.
func conflictf(hint, format string, args ...any) error {
	return &space.Error{Code: space.CodeConflict, Detail: fmt.Sprintf(format, args...) + "; nothing was changed", Hint: hint}
}

func replacedError(def *schedule.Definition) error {
	return conflictf("save its last writes with spacegrid site tail, and make it a standby with spacegrid site rejoin",
		"site %s has been replaced by site %s", def.Site, def.Seal.To)
}

// operateSite answers a request about sites. The control state is current.
func (m *Manager) operateSite(ctx context.Context, q *schedule.Request) ([]byte, error) {
	def, ok := m.site()
	switch {
	case q.Do == schedule.DoMember:
		return m.answerMember(ctx, &q.Site)
	case !ok:
		return nil, invalid(schedule.ErrNoSite)
	case q.Do == schedule.DoUnseal:
		return nil, m.unseal(ctx, &def, q.Site.Force)
	case q.Do == schedule.DoRejoin:
		return nil, m.rejoin(ctx, &def, q.Site.Force)
	}
	record, err := m.beginSwitch(ctx, &def, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(record)
}

// beginSwitch starts a switch, or returns the record of one to the same site that is under way or done.
func (m *Manager) beginSwitch(ctx context.Context, def *schedule.Definition, q *schedule.Request) (record seal.Record, err error) {
	switch to := q.Name; {
	case schedule.CheckSite(to) != nil:
		return record, invalid(schedule.CheckSite(to))
	case q.Site.Drain < 0 || q.Site.Drain > schedule.MaxDrain:
		return record, invalid(fmt.Errorf("the drain is from 0 to %s", schedule.MaxDrain))
	case def.Seal.Phase == seal.Replaced && (!def.Seal.Planned || def.Seal.To != to):
		return record, replacedError(def)
	case def.Seal.Phase != "" && def.Seal.To == to, def.Seal.Phase == "" && def.Site == to:
		return def.Seal, nil
	case def.Seal.Phase == "":
		if err := m.checkSwitch(ctx, def, to); err != nil {
			return record, err
		}
	}
	err = m.editSeal(ctx, func(r *seal.Record) error {
		if r.Phase == "" {
			*r = seal.Record{Phase: seal.Draining, To: q.Name, Switch: r.Switch + 1, Drain: q.Site.Drain}
		}
		if record = *r; r.To != q.Name {
			return conflictf("wait for it, or give it up with spacegrid site resume", "a switch to site %s is under way", r.To)
		}
		return nil
	})
	return record, err
}

// checkSwitch refuses a switch that would probably be given up, or leave the clients without a site for long.
func (m *Manager) checkSwitch(ctx context.Context, def *schedule.Definition, to string) error {
	if s := m.status(ctx, *def, &schedule.Request{Do: schedule.DoStatus}); s.State != schedule.Running {
		return conflictf("spacegrid backup status shows why", "backup %s is %s", def.Name, s.State)
	}
	sites, err := m.readSites(ctx, def)
	if err != nil {
		return invalid(err)
	}
	const hint = "spacegrid site status shows the sites"
	if target := sites.Find(to); target == nil {
		return conflictf(hint, "no member has ever reported as site %s", to)
	} else if problem := target.Problem(); problem != "" {
		return conflictf(hint, "site %s cannot take over: %s", to, problem)
	}
	asking, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	if err := m.askMembers(asking, &schedule.SiteRequest{Generation: def.Generation}, func(schedule.MemberState) {}); err != nil {
		return conflictf("start that member, or remove it", "a switch needs all members: %v", err)
	}
	flushing, cancel := context.WithTimeout(ctx, trialFlushTime)
	defer cancel()
	if err := m.flushSinks(flushing); err != nil {
		return conflictf("spacegrid pump status shows why", "%v", err)
	}
	r, err := m.open(def.To)
	if err == nil {
		err = site.AwaitAlive(ctx, r, to)
	}
	if err != nil {
		return conflictf(hint, "site %s cannot take over: %v", to, err)
	}
	return nil
}

func (m *Manager) readSites(ctx context.Context, def *schedule.Definition) (*site.Status, error) {
	r, err := m.open(def.To)
	if err != nil {
		return nil, err
	}
	return site.Read(ctx, r, m.Wall)
}

// unseal gives a switch up. With force it serves without the storage, unless that shows a promotion.
func (m *Manager) unseal(ctx context.Context, def *schedule.Definition, force bool) error {
	if force {
		reading, cancel := context.WithTimeout(ctx, askTime)
		head, err := m.head(reading, *def)
		if cancel(); err == nil && head.Cluster == m.tail(def).Cluster && head.Primary.Generation > def.Generation {
			m.noteReplaced(ctx, def.Generation, &head.Primary)
			def.Seal.To = head.Primary.Site
			return replacedError(def)
		}
	}
	err := m.editSeal(ctx, func(r *seal.Record) error {
		const reason = "spacegrid site resume was run"
		switch def.Seal = *r; {
		case r.Phase == seal.Replaced:
			return replacedError(def)
		case r.Phase == seal.Draining, r.Phase != "" && force:
			r.Phase, r.Reason = "", reason
		case r.Phase == seal.Switching:
			r.Phase, r.Reason = seal.Abandoned, reason
		}
		return nil
	})
	if err != nil {
		return err
	}
	if force {
		asking, cancel := context.WithTimeout(ctx, askTime)
		defer cancel()
		// A member that is away learns it from the others when it starts.
		_ = m.askMembers(asking, &schedule.SiteRequest{Generation: def.Generation, Force: true}, func(schedule.MemberState) {})
	} else if refusal := m.gate.State().Refusal(seal.Request); refusal != nil && def.Seal.Phase == "" {
		return conflictf(refusal.Advice, "%s", refusal.Why)
	}
	return nil
}

// rejoin releases the data of a replaced site, unless that has the only copy of the tail.
func (m *Manager) rejoin(ctx context.Context, def *schedule.Definition, discard bool) error {
	if def.Seal.Phase != seal.Replaced {
		return conflictf("run it at the site that has been replaced", "site %s knows of no other primary", def.Site)
	}
	r, err := m.open(def.To)
	if err != nil {
		return invalid(err)
	}
	safe := discard || def.Seal.Planned
	for _, note := range []repo.TailNote{repo.TailSaved, repo.TailReleased} {
		if !safe && err == nil {
			safe, err = r.TailNoted(ctx, m.tail(def), note)
		}
	}
	switch {
	case err != nil:
		return invalid(err)
	case !safe:
		return conflictf("save them with spacegrid site tail, or repeat with --discard-tail", "site %s may have writes that site %s lacks", def.Site, def.Seal.To)
	}
	if err := m.release(ctx, def); err != nil {
		return &space.Error{Code: space.CodeInvalid, Detail: err.Error(), Hint: "it may have taken effect; repeat it"}
	}
	return nil
}

// CheckLevel refuses a level that a standby site does not know, and also if the reports cannot be read.
func (m *Manager) CheckLevel(ctx context.Context, level space.Level) error {
	def, ok := m.site()
	if !ok {
		return nil
	}
	sites, err := m.readSites(ctx, &def)
	if err != nil {
		return fmt.Errorf("the levels of the standby sites are unknown: %w", err)
	}
	for i := range sites.Sites {
		if s := &sites.Sites[i]; s.Role == site.RoleStandby && s.Level < level {
			return fmt.Errorf("standby site %s knows levels up to %d (start it with the newer release, or if it is gone: spacegrid site forget %s)", s.Name, s.Level, s.Name)
		}
	}
	return nil
}

// checkSiteEdit refuses the changes of a backup with a site that would let two sites serve.
func (m *Manager) checkSiteEdit(ctx context.Context, old *schedule.Definition, q *schedule.Request) error {
	switch {
	case old.Site == "":
		return nil
	case old.Seal.Phase == seal.Replaced:
		return replacedError(old)
	case old.Seal.Phase != "":
		return conflictf("wait for it, or give it up with spacegrid site resume", "a switch to site %s is under way", old.Seal.To)
	case q.Do == schedule.DoPause:
		return conflictf("to do without standby sites, stop them, run spacegrid site forget, and remove it", "standby sites follow backup %s, and a paused backup would not notice a promotion", old.Name)
	case liftsMaxLag(old, q) && m.gate.State().Refusal(seal.Request) != nil:
		return conflictf("if no other site has been promoted, run spacegrid site resume --force first",
			"site %s refuses requests, and would serve without its --max-lag although another site may be the primary", old.Site)
	case q.Do == schedule.DoRemove:
		return m.checkNoStandby(ctx, old)
	case q.Do != schedule.DoAdd || q.Definition.To == old.To:
		return nil
	}
	before, errBefore := m.open(old.To)
	after, errAfter := m.open(q.Definition.To)
	if errBefore == nil && errAfter == nil && before.Place != after.Place {
		return conflictf("stop the standby sites, remove the backup and add it again", "standby sites follow backup %s in %s", old.Name, before.Place)
	}
	return nil
}

func liftsMaxLag(old *schedule.Definition, q *schedule.Request) bool {
	return old.MaxLag > 0 && (q.Do == schedule.DoRemove || q.Do == schedule.DoAdd && q.Definition.MaxLag == 0)
}

// checkFence refuses, for a backup with a site, a storage that could not decide between a promotion and a put of the primary.
func (m *Manager) checkFence(ctx context.Context, def *schedule.Definition) error {
	if def.Site == "" {
		return nil
	}
	r, err := m.open(def.To)
	if err != nil {
		return err
	}
	return r.ProbeRace(ctx)
}

// beginLog writes a first log object before a backup gets a MaxLag. An empty storage is then always the wrong one, such as the
// mount point of a lost volume, also for a host that has just started.
func (m *Manager) beginLog(ctx context.Context, def *schedule.Definition) error {
	r, err := m.open(def.To)
	if err != nil {
		return err
	}
	return r.BeginLog(ctx, m.router.State().Cluster.String(), repo.Primary{Site: def.Site, Generation: def.Generation})
}

// noteRemoved keeps standbys from being promoted after their site has removed the backup, and so would not notice.
func (m *Manager) noteRemoved(ctx context.Context, def *schedule.Definition) error {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	r, err := m.open(def.To)
	if err == nil {
		err = r.NoteRemoved(ctx, m.tail(def))
	}
	if err == nil {
		return nil
	}
	return &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("backup %s is removed, but its storage does not say so: %v", def.Name, err),
		Hint: "a site that is promoted from it would serve beside this one, so delete its objects",
	}
}

// checkNoStandby refuses to remove a backup while a site could be promoted from it, which this one would then not notice.
func (m *Manager) checkNoStandby(ctx context.Context, def *schedule.Definition) error {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	sites, err := m.readSites(ctx, def)
	switch state := m.gate.State(); {
	case errors.Is(err, repo.ErrNoBackup), errors.Is(err, repo.ErrNoSite), err != nil && state != nil && state.Forced:
		return nil
	case err != nil:
		return conflictf("if the storage is gone for good, run spacegrid site resume --force first", "whether a site follows backup %s is unknown: %v", def.Name, err)
	}
	for i := range sites.Sites {
		if s := &sites.Sites[i]; s.Role == site.RoleStandby {
			return conflictf("stop its members, and run spacegrid site forget "+s.Name+" --from URL", "site %s follows backup %s, and this site would not notice its promotion", s.Name, def.Name)
		}
	}
	return nil
}

// keepSite gives a definition the site and the generation of the one that it replaces, so that only a promotion changes them.
func (m *Manager) keepSite(ctx context.Context, all []schedule.Definition, old, def *schedule.Definition) error {
	def.Generation, def.Seal = old.Generation, old.Seal
	switch other := schedule.WithSite(all); {
	case old.Site != "" && def.Site != "" && def.Site != old.Site:
		return fmt.Errorf("this grid is site %s (leave out --site)", old.Site)
	case old.Site != "":
		def.Site = old.Site
		return def.Complete()
	case def.Site == "" && def.MaxLag != 0:
		return errors.New("--max-lag needs --site")
	case def.Site == "":
		return nil
	case other >= 0:
		return fmt.Errorf("the standby sites follow backup %s already (a grid has one such backup)", all[other].Name)
	case def.Paused:
		return fmt.Errorf("backup %s is paused (resume it first)", def.Name)
	case m.router.State().Level < schedule.LevelSites:
		return schedule.SiteLevelError(m.router.State().Level)
	}
	// A primary that has removed its backup continues its generation. If the log cannot be read, check says why.
	def.Generation = 1
	if head, err := m.head(ctx, *def); err == nil && head.Primary.Site == def.Site {
		def.Generation = head.Primary.Generation
	}
	return nil
}
