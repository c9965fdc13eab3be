package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// editTries limits how often an edit is repeated because the definitions were changed meanwhile.
const editTries = 5

// Operate answers a schedule.Request. The caller's rights have been checked.
func (m *Manager) Operate(ctx context.Context, request []byte) ([]byte, error) {
	var q schedule.Request
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, invalid(err)
	}
	ctx = access.With(ctx, nil)
	if q.Do == schedule.DoCheck {
		return nil, invalid(m.seesProbe(ctx, &q))
	}
	if err := m.router.Agree(ctx); err != nil {
		return nil, err
	}
	if q.Do == schedule.DoPending {
		return json.Marshal(PendingOf(m.router.State()))
	}
	if level := m.router.State().Level; level < space.LevelOperations {
		return nil, schedule.LevelError(level)
	}
	switch q.Do {
	case schedule.DoStatus, schedule.DoNow:
		return m.statuses(ctx, &q)
	case schedule.DoSwitch, schedule.DoUnseal, schedule.DoRejoin, schedule.DoMember:
		return m.operateSite(ctx, &q)
	}
	for try := 1; ; try++ {
		if err := m.edit(ctx, &q); !errors.Is(err, cluster.ErrConflict) || try == editTries {
			return nil, err
		}
		if err := m.router.Agree(ctx); err != nil {
			return nil, err
		}
	}
}

// invalid returns a refusal that keeps its text over a connection, or nil.
func invalid(err error) error {
	if _, ok := errors.AsType[*space.Error](err); ok || err == nil {
		return err
	}
	return &space.Error{Code: space.CodeInvalid, Detail: err.Error(), Hint: "nothing was changed"}
}

func noBackup(name string) error {
	return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("there is no backup %q", name), Hint: "spacegrid backup status lists them"}
}

func (m *Manager) statuses(ctx context.Context, q *schedule.Request) ([]byte, error) {
	all := definitions(m.router.State().Backups())
	if q.Name != "" || q.Do == schedule.DoNow {
		i := named(all, q.Name)
		if i < 0 {
			return nil, noBackup(q.Name)
		}
		all = all[i : i+1]
	}
	statuses := make([]schedule.Status, len(all))
	var asking sync.WaitGroup
	for i, def := range all {
		asking.Go(func() { statuses[i] = m.status(ctx, def, q) })
	}
	asking.Wait()
	return json.Marshal(statuses)
}

// edit changes the definitions with one compare-and-set.
func (m *Manager) edit(ctx context.Context, q *schedule.Request) (err error) {
	before := m.router.State().Backups()
	settings := schedule.ParseSettings(before)
	all := settings.Backups
	if q.Do == schedule.DoAdd {
		q.Name = q.Definition.Name
	}
	i := named(all, q.Name)
	var old schedule.Definition
	if i >= 0 {
		old = all[i]
		err = m.checkSiteEdit(ctx, &old, q)
	}
	switch {
	case err != nil:
	case q.Do == schedule.DoAdd:
		all, err = m.add(ctx, all, q.Definition)
	case i < 0:
		return noBackup(q.Name)
	case q.Do == schedule.DoRemove:
		all = slices.Delete(all, i, i+1)
	case q.Do == schedule.DoPause:
		all[i].Paused = true
	default:
		all[i].Paused = false
		all[i].TakenFrom, err = m.check(ctx, &all[i], q.TakeOver)
	}
	var text string
	if settings.Backups = all; err == nil {
		text, err = settings.Text()
	}
	if err != nil {
		return invalid(err)
	}
	if err := m.Node.SetBackups(ctx, before, text); err != nil || q.Do != schedule.DoRemove || old.Site == "" {
		return err
	}
	return m.noteRemoved(ctx, &old)
}

// add returns the definitions with one more, or with other settings for one. It checks a new URL.
func (m *Manager) add(ctx context.Context, all []schedule.Definition, def schedule.Definition) ([]schedule.Definition, error) {
	if err := def.Complete(); err != nil {
		return nil, err
	}
	i := named(all, def.Name)
	if i < 0 {
		if len(all) == schedule.MaxBackups {
			return nil, fmt.Errorf("a grid has at most %d backups", schedule.MaxBackups)
		}
		i, all = len(all), append(all, schedule.Definition{})
	}
	old := all[i]
	def.Paused, def.TakenFrom = old.Paused, old.TakenFrom
	if err := m.keepSite(ctx, all, &old, &def); err != nil {
		return nil, err
	}
	if all[i] = def; def.To != old.To || def.Site != old.Site {
		if _, err := m.check(ctx, &def, false); err != nil {
			return nil, err
		}
		if err := m.checkFence(ctx, &def); err != nil {
			return nil, err
		}
	}
	if def.MaxLag > 0 && old.MaxLag == 0 {
		return all, m.beginLog(ctx, &def)
	}
	return all, nil
}

// check tests a backup's storage from every member that answers. It returns the other cluster whose backup
// is there, if that may be continued.
func (m *Manager) check(ctx context.Context, def *schedule.Definition, takeOver bool) (takenFrom string, err error) {
	r, err := m.open(def.To)
	if err != nil {
		return "", err
	}
	for _, other := range definitions(m.router.State().Backups()) {
		if o, err := m.open(other.To); err == nil && other.Name != def.Name && o.Place == r.Place {
			return "", fmt.Errorf("backup %s writes to %s already (name another prefix)", other.Name, r.Place)
		}
	}
	if err := r.Probe(ctx, func(probe string) error { return m.askOthers(ctx, def, probe) }); err != nil {
		return "", err
	}
	head, err := r.Head(ctx)
	if err != nil {
		return "", err
	}
	if takenFrom = def.TakenFrom; takeOver {
		takenFrom = head.Cluster
	}
	return takenFrom, m.checkOwner(r, &head, def, takenFrom)
}

func (m *Manager) open(url string) (*repo.Repository, error) {
	if m.Open == nil {
		return nil, fmt.Errorf("the program of member %s cannot write backups (run it with spacegrid serve or member.Main)", m.Node.Name())
	}
	r, err := m.Open(url)
	if err != nil {
		return nil, fmt.Errorf("member %s: %w", m.Node.Name(), err)
	}
	return r, nil
}

// checkOwner refuses a repository that another cluster or another site writes to.
func (m *Manager) checkOwner(r *repo.Repository, head *repo.Head, def *schedule.Definition, takenFrom string) error {
	own, name := m.router.State(), def.Name
	if head.Cluster == own.Cluster.String() && head.Primary.Generation > def.Generation {
		return &repo.ReplacedError{By: head.Primary}
	}
	switch {
	case head.Number == 0 || head.Cluster == own.Cluster.String():
		return nil
	case head.Primary.Site != "": // a take-over would neither seal that site, nor leave its standbys a log to follow
		return fmt.Errorf("%s has the backups of site %s of another cluster, which only a promotion replaces (name another prefix)", r.Place, head.Primary.Site)
	case head.Cluster == takenFrom:
		return nil
	}
	advice := "name another prefix"
	if named(definitions(own.Backups()), name) >= 0 {
		advice += ", or if this grid replaces that one: spacegrid backup resume " + name + " --take-over"
	}
	return fmt.Errorf("%s has the backups of another cluster, %s (%s)", r.Place, head.Cluster, advice)
}

// askOthers has the other members read a test object. One that does not answer is skipped.
func (m *Manager) askOthers(ctx context.Context, def *schedule.Definition, probe string) error {
	request, err := json.Marshal(schedule.Request{Do: schedule.DoCheck, Definition: *def, Probe: probe})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	members := m.router.State().Members
	answers := make([]error, len(members))
	var asking sync.WaitGroup
	for i := range members {
		if id := members[i].ID; id != m.Node.Name() && members[i].State != cluster.Lost {
			asking.Go(func() {
				if svc, err := m.router.Member(ctx, id); err == nil {
					_, answers[i] = svc.Operate(ctx, request)
				}
			})
		}
	}
	asking.Wait()
	for _, err := range answers {
		if errors.Is(err, space.ErrInvalid) {
			return err
		}
	}
	return nil
}

func (m *Manager) seesProbe(ctx context.Context, q *schedule.Request) error {
	if m.Open == nil {
		return nil // this member never hosts a backup
	}
	r, err := m.open(q.Definition.To)
	if err != nil {
		return err
	}
	if err := r.SeesProbe(ctx, q.Probe); err != nil {
		return fmt.Errorf("member %s: %w", m.Node.Name(), err)
	}
	return nil
}
