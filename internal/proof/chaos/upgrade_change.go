package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

const (
	// changeTime bounds one change of a member, until the cluster is as good as before.
	changeTime = 3 * time.Minute
	// leadTime is how long it may take until members of both builds lead groups.
	leadTime = 30 * time.Second
)

// phases has the members change as the order says.
func (u *upgrade) phases(ctx context.Context) error {
	for _, p := range u.order {
		u.sayf("%s", p)
		if p.away {
			if err := u.without(ctx, &p); err != nil {
				return err
			}
			p.changes = p.changes[len(p.changes)-1:]
		}
		for _, c := range p.changes {
			if err := u.change(ctx, c); err != nil {
				return err
			}
		}
		u.result.Phases++
	}
	return nil
}

// change gives a member the other build, and then looks whether the cluster is as good as
// before.
func (u *upgrade) change(ctx context.Context, c change) error {
	m := u.lab.Member(c.member)
	changing, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()
	began := time.Now()
	if err := u.replace(changing, m, c); err != nil {
		return err
	}
	u.is[c.member] = c.to
	if err := u.level(changing, m, c.to); err != nil {
		return ended(ctx, err)
	}
	u.result.Changes++
	u.sayf("%s has the %s build and is level with the others after %.1f s", m.Name(), c.to, time.Since(began).Seconds())
	if err := u.bothLead(changing); err != nil {
		return ended(ctx, err)
	}
	return u.look(ctx)
}

// level waits until the cluster is whole again and a member has what the others have.
func (u *upgrade) level(ctx context.Context, m *lab.Member, has build) error {
	if err := errors.Join(u.lab.AwaitReady(ctx), u.lab.AwaitWhole(ctx)); err != nil {
		return &brokenError{fmt.Errorf("%s has the %s build and the cluster is not ready: %w", m.Name(), has, err)}
	}
	if err := u.lab.AwaitLevel(ctx, m); err != nil {
		return &brokenError{fmt.Errorf("%s has the %s build: %w", m.Name(), has, err)}
	}
	return nil
}

// ended returns err, or that ctx has ended if that is why.
func ended(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// replace ends a member and starts it again with another program.
func (u *upgrade) replace(ctx context.Context, m *lab.Member, c change) error {
	if c.killed {
		m.Kill()
	} else if err := m.Stop(); err != nil {
		return &brokenError{fmt.Errorf("the %s build was asked to end: %w", c.to.other(), err)}
	}
	m.Use(u.program(c.to))
	if err := m.Start(); err != nil {
		return &invalidError{err}
	}
	if !c.killed {
		return nil
	}
	if err := rest(ctx, c.after); err != nil {
		return err
	}
	if err := m.Died(); err != nil {
		return &brokenError{fmt.Errorf("the %s build, started on the folder of the other: %w", c.to, err)}
	}
	m.Kill()
	u.result.Kills += 2
	u.sayf("%s was killed, and again %s after it had begun with the %s build", m.Name(), c.after.Round(time.Millisecond), c.to)
	return wrapInvalid("start again", m.Start())
}

// mixed reports whether members of both builds run.
func (u *upgrade) mixed() bool {
	return slices.Contains(u.is, released) && slices.Contains(u.is, current)
}

// bothLead waits until members of each build that runs lead groups, and notes whose member
// leads the control group. A grid of one group, as 0.6.0 and later form, has only one leader at a time.
func (u *upgrade) bothLead(ctx context.Context) error {
	err := lab.Poll(ctx, leadTime, "wait until members of each build lead", func(ctx context.Context) error {
		led, err := u.lab.Leaders(ctx)
		if err != nil {
			return err
		}
		by, groups := map[build]bool{}, 0
		for i, m := range u.lab.All() {
			by[u.is[i]] = by[u.is[i]] || len(led[m.Name()]) > 0
			groups += len(led[m.Name()])
		}
		if groups == 1 {
			return nil
		}
		for b, leads := range by {
			if !leads {
				return fmt.Errorf("no member of the %s build leads a group", b)
			}
		}
		return nil
	})
	if err != nil {
		return &brokenError{err}
	}
	for i, m := range u.lab.All() {
		var s lab.Status
		if err := m.Ask(ctx, "status", &s); err != nil {
			continue // the next look finds out
		}
		for _, g := range s.Groups {
			if g.Group == 0 && g.Serving && u.mixed() {
				u.result.ControlLed[u.is[i].String()]++
			}
		}
	}
	return nil
}

// look uses the cluster as it is with the programs of both builds, asks for what nobody may
// give yet, compares the replicas, and leaves the load on for a while.
func (u *upgrade) look(ctx context.Context) error {
	began := time.Now()
	u.looks++
	u.users.visit(ctx, u.looks)
	visited := time.Since(began)
	if err := u.tooEarly(ctx); err != nil {
		return err
	}
	refused := time.Since(began)
	if err := u.compare(ctx, false); err != nil {
		return err
	}
	u.Run.Logger.Info("chaos: looked at the cluster", "visited", visited, "refused", refused-visited, "compared", time.Since(began)-refused)
	if u.result.Violations > 0 || !u.result.DigestsEqual || u.users.trouble() {
		return &brokenError{errors.New("the cluster is not as good as before, and is left as it is")}
	}
	return rest(ctx, u.Run.Under)
}
