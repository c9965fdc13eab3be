package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

const (
	// closedEvery is the pause between two tries to open the gate, and idleEvery that between two looks at one that needs nothing.
	closedEvery = 100 * time.Millisecond
	idleEvery   = time.Second
	// renewalsPerMaxLag is how often a member asks the host for its last put within MaxLag.
	renewalsPerMaxLag = 16
	// releaseDelay keeps a site that has switched running for so long, so that the command learns the outcome.
	releaseDelay = 2 * time.Second
)

// gateKeeper tells a member's gate what the repository and the other members know. One goroutine owns it.
type gateKeeper struct {
	*Manager
	agreed   bool   // the control state has been current once since the start
	released bool   // the repository says that this site may become a standby
	logged   string // the last reason for being sealed
}

// site returns the backup that has a site.
func (m *Manager) site() (schedule.Definition, bool) {
	all := definitions(m.router.State().Backups())
	if i := schedule.WithSite(all); i >= 0 {
		return all[i], true
	}
	return schedule.Definition{}, false
}

func (m *Manager) tail(def *schedule.Definition) repo.TailID {
	return repo.TailID{Cluster: m.router.State().Cluster.String(), Generation: def.Generation}
}

func (k *gateKeeper) run(ctx context.Context) {
	for ctx.Err() == nil {
		changed := k.gate.Changed()
		var due <-chan time.Time
		if def, ok := k.site(); ok {
			due = time.After(k.round(ctx, &def))
			changed = k.gate.Changed() // the round's own changes need no other
		}
		select {
		case <-changed:
		case <-due:
		case <-ctx.Done():
		}
	}
}

// round does what the gate needs, and returns the pause before the next one.
func (k *gateKeeper) round(ctx context.Context, def *schedule.Definition) time.Duration {
	state := k.gate.State()
	if state == nil {
		return closedEvery
	}
	if state.Seal.Phase == seal.Replaced {
		k.logSeal(nil)
		k.settleReplaced(ctx, def, state.Seal.To)
		return idleEvery
	}
	var err error
	if !state.Confirmed {
		err = k.confirm(ctx, def)
	}
	if k.agreed && def.MaxLag > 0 {
		err = errors.Join(err, k.renew(ctx, def))
	}
	switch k.logSeal(err); {
	case k.gate.State().Refusal(seal.Request) != nil:
		return closedEvery
	case def.MaxLag > 0:
		return min(idleEvery, def.MaxLag/renewalsPerMaxLag)
	}
	return idleEvery
}

func (k *gateKeeper) logSeal(cause error) {
	var why string
	if refusal := k.gate.State().Refusal(seal.Request); refusal != nil {
		why = refusal.Why
	}
	switch why {
	case k.logged:
	case "":
		k.Logger.Info("this site is the primary, and serves")
	default:
		k.Logger.Warn("requests are refused", "reason", why, "err", cause)
	}
	k.logged = why
}

// confirm finds out whether the site is still the primary. A member that has been running knows as much as the site does, so only a
// restart of all members needs the storage.
func (k *gateKeeper) confirm(ctx context.Context, def *schedule.Definition) error {
	ctx, cancel := context.WithTimeout(ctx, 2*askTime)
	defer cancel()
	if err := k.router.Agree(ctx); err != nil {
		return err
	}
	k.agreed = true
	if now, _ := k.site(); now.Seal.Phase.Sealed() {
		return nil // this member may have stopped its sinks before the restart, so it waits for the host
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	asking.Go(func() {
		// Without an answer, the storage decides.
		_ = k.askMembers(ctx, &schedule.SiteRequest{Generation: def.Generation}, func(s schedule.MemberState) {
			if s.Confirmed {
				k.gate.Confirm(def.Generation, s.Forced)
				cancel()
			}
		})
	})
	head, err := k.head(ctx, *def)
	if err == nil {
		err = k.checkSiteOwner(&head, def)
	}
	if replaced, ok := errors.AsType[*repo.ReplacedError](err); ok {
		k.gate.Replace(def.Generation, replaced.By.Site)
	} else if err == nil {
		k.gate.Confirm(def.Generation, false)
		cancel()
	}
	return err
}

func (k *gateKeeper) checkSiteOwner(head *repo.Head, def *schedule.Definition) error {
	r, err := k.open(def.To)
	if err != nil {
		return err
	}
	return k.checkOwner(r, head, def, def.TakenFrom)
}

// renew asks the host how long ago it began its last put. The time of the question is subtracted, so no clocks are compared.
func (k *gateKeeper) renew(ctx context.Context, def *schedule.Definition) error {
	ctx, cancel := context.WithTimeout(ctx, min(askTime, def.MaxLag/schedule.MarksPerMaxLag))
	defer cancel()
	var lease schedule.Lease
	asked := time.Now()
	b, err := json.Marshal(schedule.Request{Do: schedule.DoLease})
	if err == nil {
		b, err = k.Node.Connectors().Call(ctx, connectorPrefix+def.Name, b)
	}
	if err == nil {
		err = json.Unmarshal(b, &lease)
	}
	if err == nil && lease.Generation != 0 {
		k.gate.Renew(lease.Generation, asked.Add(-lease.Age), lease.MaxLag)
	}
	return err
}

// settleReplaced has the cluster record the promotion. After a switch it then releases the site's data, which has no tail.
func (k *gateKeeper) settleReplaced(ctx context.Context, def *schedule.Definition, by string) {
	if def.Seal.Phase != seal.Replaced {
		if head, err := k.head(ctx, *def); err == nil && head.Primary.Site == by {
			k.noteReplaced(ctx, def.Generation, &head.Primary)
		}
		return
	}
	if def.Seal.Planned && !k.released && backoff.Pause(ctx, releaseDelay) {
		k.released = k.release(ctx, def) == nil
	}
}

func (m *Manager) release(ctx context.Context, def *schedule.Definition) error {
	r, err := m.open(def.To)
	if err != nil {
		return err
	}
	return r.NoteTail(ctx, m.tail(def), repo.TailReleased)
}

// noteReplaced seals this member, and then all. If that fails, the gateKeeper repeats it.
func (m *Manager) noteReplaced(ctx context.Context, generation uint64, by *repo.Primary) {
	m.gate.Replace(generation, by.Site)
	ending, _ := by.Ending(generation)
	err := m.editSeal(ctx, func(r *seal.Record) error {
		if r.Phase != seal.Replaced {
			// A site that was forced to resume has served since, although its switch took effect.
			*r = seal.Record{Phase: seal.Replaced, To: by.Site, Switch: r.Switch, Planned: ending.Planned && r.Phase.Sealed()}
		}
		return nil
	})
	if err != nil {
		m.Logger.Debug("the other members are not sealed yet", "err", err)
	}
}

// editSeal changes the site's record with a compare-and-set. It may call edit several times, and returns its error.
func (m *Manager) editSeal(ctx context.Context, edit func(*seal.Record) error) error {
	return editSettings(ctx, m.Node, func(s *schedule.Settings) error {
		i := schedule.WithSite(s.Backups)
		if i < 0 {
			return invalid(schedule.ErrNoSite)
		}
		return edit(&s.Backups[i].Seal)
	})
}

// askMembers sends DoMember to all members that have not been declared lost, this one included, and returns their errors. It passes
// each answer to got, concurrently.
func (m *Manager) askMembers(ctx context.Context, q *schedule.SiteRequest, got func(schedule.MemberState)) error {
	request, err := json.Marshal(schedule.Request{Do: schedule.DoMember, Site: *q})
	if err != nil {
		return err
	}
	members := m.router.State().Members
	failures := make([]error, len(members))
	var asking sync.WaitGroup
	for i := range members {
		if members[i].State == cluster.Lost {
			continue
		}
		asking.Go(func() {
			state, err := m.askMember(ctx, members[i].ID, request)
			if err != nil {
				failures[i] = fmt.Errorf("member %s: %w", members[i].ID, err)
				return
			}
			got(state)
		})
	}
	asking.Wait()
	return errors.Join(failures...)
}

func (m *Manager) askMember(ctx context.Context, id cluster.MemberID, request []byte) (state schedule.MemberState, err error) {
	svc, err := m.router.Member(ctx, id)
	if err != nil {
		return state, err
	}
	b, err := svc.Operate(ctx, request)
	if err != nil {
		return state, err
	}
	err = json.Unmarshal(b, &state)
	return state, err
}

// answerMember handles DoMember. The control state is current.
func (m *Manager) answerMember(ctx context.Context, q *schedule.SiteRequest) ([]byte, error) {
	m.gate.Observe(func() string { return m.router.State().Backups() })
	if q.Force {
		m.gate.Confirm(q.Generation, true)
	}
	if q.Step != 0 {
		if err := m.takeStep(ctx, q); err != nil {
			return nil, err
		}
		if q.Claims != nil {
			return m.answerClaims(ctx, q.Claims)
		}
	}
	var answer schedule.MemberState
	if s := m.gate.State(); s != nil && s.Generation == q.Generation && s.Seal.Phase != seal.Replaced {
		answer = schedule.MemberState{Confirmed: s.Confirmed, Forced: s.Forced, Leased: s.Leased(), Step: s.Step}
	}
	return json.Marshal(answer)
}
