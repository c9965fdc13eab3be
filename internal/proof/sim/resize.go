package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

const (
	// A grid that resizes grows from defaultSize members to grownSize.
	defaultSize = 3
	grownSize   = 5
	// resizeDelay is grow-after and shrink-after: the least that a grid accepts.
	resizeDelay = "1s"
	// resizeFaults is the most faults that one step of a resize gets. The step must then end within patience.
	resizeFaults = 6
)

// resize grows the grid, which splits its group, and shrinks it until it has one group again. Faults go on meanwhile.
func (w *world) resize() {
	g := w.client(clients)
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	w.eventually("the policy and the delays are set", withTimeout(func(ctx context.Context) bool {
		return manage.Set(ctx, g, scale.Settings{Groups: scale.PreferOne, GrowAfter: resizeDelay, ShrinkAfter: resizeDelay}) == nil
	}))
	for i := defaultSize; i < grownSize; i++ {
		m := &member{name: fmt.Sprintf("m%d", i+1), disk: newDisk()}
		w.mu.Lock()
		w.joiners = append(w.joiners, m)
		w.mu.Unlock()
		w.start(m)
	}
	w.faultsUntil("the grid has grown", settledWith(g, grownSize, grownSize))
	for range grownSize - defaultSize {
		w.removeJoiner(g)
	}
	w.faultsUntil("the grid has shrunk", settledWith(g, defaultSize, 1))
}

// removeJoiner drains the last joiner, stops it and removes it.
func (w *world) removeJoiner(g *grid.Grid) {
	m := w.joiners[len(w.joiners)-1]
	order := func(what string) {
		w.eventually(what+" "+m.name, withTimeout(func(ctx context.Context) bool {
			err := manage.Member(ctx, g, what, m.name, false)
			return err == nil || errors.Is(err, space.ErrNotFound) // the reply to an earlier attempt was lost
		}))
	}
	order(manage.Drain)
	w.faultsUntil(m.name+" is drained", statusIs(g, func(s *scale.Status) bool {
		return slices.ContainsFunc(s.Members, func(x scale.Member) bool { return x.Name == m.name && x.State == scale.Drained })
	}))
	w.crash(m)
	w.mu.Lock()
	w.joiners = w.joiners[:len(w.joiners)-1]
	w.mu.Unlock()
	order(manage.Remove)
}

// faultsUntil injects faults until a condition holds. It loses no disk, because that fault waits until no replica moves.
func (w *world) faultsUntil(what string, cond func() bool) {
	for n := 0; n == 0 || n < resizeFaults && !cond(); n++ {
		time.Sleep(time.Duration(w.rng.Int64N(int64(time.Second))))
		w.fault(w.rng.IntN(diskLoss))
	}
	w.eventually(what, cond)
}

func settledWith(g *grid.Grid, members, groups int) func() bool {
	return statusIs(g, func(s *scale.Status) bool { return s.Settled && len(s.Members) == members && len(s.Groups) == groups })
}

func statusIs(g *grid.Grid, wanted func(*scale.Status) bool) func() bool {
	return withTimeout(func(ctx context.Context) bool {
		s, err := manage.Status(ctx, g)
		return err == nil && wanted(s)
	})
}

func withTimeout(cond func(context.Context) bool) func() bool {
	return func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), giveUp)
		defer cancel()
		return cond(ctx)
	}
}
