package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/status/scale"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// defaultJoiners is how many members a resizable lab adds, unless it has Sizes.
	defaultJoiners = 2
	// resizePartitions is the number of partitions of a resizable lab, unless its flags give another. A cycle moves
	// most partitions twice, and each fault delays the next move by seconds.
	resizePartitions = 10
	// resizeTime bounds each step of a resize, including the faults that delay it.
	resizeTime = 5 * time.Minute
	// resizeDelay is grow-after and shrink-after: the least that a grid accepts.
	resizeDelay = "1s"
	// resizePoll lies between two requests for the status, which are work for every member.
	resizePoll = 250 * time.Millisecond
)

// GrowthSizes are the [Config.Sizes] at which the policy fewest has a member without data, two groups, and three.
func GrowthSizes() []int { return []int{4, 6, 9} }

// joiners returns how many members a Resizer adds.
func (c *Config) joiners() int {
	if len(c.Sizes) > 0 {
		return slices.Max(c.Sizes) - c.Members
	}
	return defaultJoiners
}

// Resizer grows a grid by two members, or through [Config.Sizes], and shrinks it again, in cycles, beside whatever
// load and faults its caller runs. Without Sizes it sets the policy prefer-one, so that each cycle splits the one group
// and merges it again. The members that joined are those that leave, so clients can stay on the others.
//
// Members may be killed or lose power meanwhile. Cold starts and lost disks are not supported.
type Resizer struct {
	lab    *Lab
	grid   *grid.Grid
	last   atomic.Bool
	cancel context.CancelFunc

	done   chan struct{} // closed once cycles and err are final
	cycles int
	err    error
}

// Resize starts a Resizer, which runs until ctx ends or it is stopped. The lab must be [Config.Resizable].
func (l *Lab) Resize(ctx context.Context) *Resizer {
	r := &Resizer{lab: l, done: make(chan struct{})}
	ctx, r.cancel = context.WithCancel(ctx)
	go func() {
		defer close(r.done)
		r.err = r.run(ctx)
	}()
	return r
}

// Resizable returns [Config.Resizable].
func (l *Lab) Resizable() bool { return l.config.Resizable }

// Present returns All, and the members that a [Resizer] has added and that have not left.
func (l *Lab) Present() []*Member {
	return slices.Concat(l.members, slices.DeleteFunc(slices.Clone(l.joiners), func(m *Member) bool { return !m.joined.Load() }))
}

// planned returns the members that may ever run.
func (l *Lab) planned() []*Member { return slices.Concat(l.members, l.joiners) }

// Finish makes the current cycle the last, and reports whether the Resizer has ended. It does not block.
func (r *Resizer) Finish() (ended bool) {
	r.last.Store(true)
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// Wait calls Finish, and blocks until the Resizer has ended. Without an error, at least one cycle is complete, and the
// grid has its first members and one group.
func (r *Resizer) Wait() (cycles int, err error) {
	r.Finish()
	<-r.done
	return r.cycles, r.err
}

// Close stops the Resizer wherever it is in a cycle, and waits for it. It is safe to call twice.
func (r *Resizer) Close() {
	r.cancel()
	<-r.done
}

func (r *Resizer) run(ctx context.Context) (err error) {
	if !r.lab.Resizable() {
		return errors.New("lab: it was not opened as resizable")
	}
	err = retryStep(ctx, "connect", func(ctx context.Context) (err error) {
		r.grid, err = r.lab.Connect(ctx)
		return err
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.grid.Close()) }()
	settings := scale.Settings{Groups: scale.Fewest, GrowAfter: resizeDelay, ShrinkAfter: resizeDelay}
	if len(r.lab.config.Sizes) == 0 {
		settings.Groups = scale.PreferOne
	}
	err = retryStep(ctx, "set the policy and the delays", func(ctx context.Context) error { return manage.Set(ctx, r.grid, settings) })
	for err == nil && (r.cycles == 0 || !r.last.Load()) {
		if err = r.cycle(ctx); err == nil {
			r.cycles++
		}
	}
	return err
}

func (r *Resizer) cycle(ctx context.Context) error {
	few, many := len(r.lab.members), len(r.lab.planned())
	for i, m := range r.lab.joiners {
		err := retryStep(ctx, "start "+m.name, func(context.Context) error { return r.join(m) })
		switch members := few + i + 1; {
		case err != nil:
		case slices.Contains(r.lab.config.Sizes, members):
			err = r.awaitSize(ctx, members, max(1, members/copies))
		case members == many:
			err = r.awaitSize(ctx, many, many)
		}
		if err != nil {
			return err
		}
	}
	for _, m := range slices.Backward(r.lab.joiners) {
		m.leaving.Store(true)
		if err := retryStep(ctx, m.name+" leaves", func(ctx context.Context) error { return r.leave(ctx, m) }); err != nil {
			return err
		}
		m.joined.Store(false)
	}
	return r.awaitSize(ctx, few, 1)
}

// join starts a member without data. It holds the member, so that no fault unmounts its disk meanwhile.
func (r *Resizer) join(m *Member) error {
	release, err := r.lab.Hold(m)
	if err != nil {
		return err
	}
	defer release()
	m.Kill() // a fault may have restarted it just as it left
	if err := m.Wipe(); err != nil {
		return err
	}
	if err := m.Start(); err != nil {
		return err
	}
	m.leaving.Store(false)
	m.joined.Store(true)
	return nil
}

// leave tells a member to leave if it is still active. It returns nil once the member has exited by itself.
func (r *Resizer) leave(ctx context.Context, m *Member) error {
	if m.hasLeft() {
		return nil
	}
	s, err := manage.Status(ctx, r.grid)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(s.Members, func(x scale.Member) bool { return x.Name == m.name && x.State == scale.Active }) {
		err = manage.Member(ctx, r.grid, manage.Leave, m.name, false)
	}
	return errors.Join(fmt.Errorf("it is %s: %+v", m.State(), s), err)
}

func (r *Resizer) awaitSize(ctx context.Context, members, groups int) error {
	err := retryStep(ctx, fmt.Sprintf("settle with %d members and %d groups", members, groups), func(ctx context.Context) error {
		s, err := manage.Status(ctx, r.grid)
		if err == nil && (!s.Settled || len(s.Members) != members || len(s.Groups) != groups) {
			err = fmt.Errorf("the status is %+v", s)
		}
		return err
	})
	if err == nil {
		r.lab.config.Logger.Info("lab: resized", "members", members, "groups", groups)
	}
	return err
}

// attemptTime limits one attempt of retryStep.
const attemptTime = 30 * time.Second

// retryStep is Poll for a step of a resize. Each attempt has a timeout of its own.
func retryStep(ctx context.Context, what string, attempt func(context.Context) error) error {
	return Poll(ctx, resizeTime, what, func(ctx context.Context) error {
		attempting, cancel := context.WithTimeout(ctx, attemptTime)
		defer cancel()
		err := attempt(attempting)
		if err != nil {
			backoff.Pause(ctx, resizePoll)
		}
		return err
	})
}

// hasLeft reports whether the member was told to leave, and has exited with status 0.
func (m *Member) hasLeft() bool { return m.leaving.Load() && m.Process().ExitCode() == 0 }
