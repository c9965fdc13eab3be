//go:build proof

package replay

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// roundsPerFault is how many rounds run from the start of a fault until the test waits for the recovery.
const roundsPerFault = 6

// resizePause precedes each fault of a grid that resizes, because no data moves until all members are back.
const resizePause = 3 * time.Second

// faults are injected in turn. Each gets the number of its turn, and returns once it has restarted what it stopped.
var faults = []func(ctx context.Context, l *lab.Lab, turn int) error{killOne, movePartitions, coldStart, killOne, killAll}

// resizeFaults are those that a lab.Resizer can run beside.
var resizeFaults = []func(ctx context.Context, l *lab.Lab, turn int) error{killOne, killOne, killAll}

// faultInjector runs one fault at a time, beside the rounds.
type faultInjector struct {
	*stage
	running sync.WaitGroup
	busy    atomic.Bool
	turn    int // of the next fault in a grid that resizes
}

// forRound returns what round n calls midway. In a grid that resizes, rounds never wait for a recovery, so that they
// meet every step.
func (f *faultInjector) forRound(n int) (midway func()) {
	turn := n / roundsPerFault
	switch resizes := f.lab.Resizable(); {
	case resizes && !f.busy.Load():
		turn = f.turn
		f.turn++
	case resizes, n%roundsPerFault != 0:
		return func() {}
	}
	f.running.Wait()
	return func() {
		f.busy.Store(true)
		f.running.Go(func() {
			defer f.busy.Store(false)
			f.inject(turn)
		})
	}
}

// inject runs a fault and waits for the recovery.
func (s *stage) inject(turn int) {
	ctx, kinds := s.t.Context(), faults
	if s.lab.Resizable() {
		kinds = resizeFaults
		time.Sleep(resizePause)
	}
	err := kinds[turn%len(kinds)](ctx, s.lab, turn)
	if err == nil {
		err = lab.Poll(ctx, patience, "all replicas vote", s.lab.Whole)
	}
	if err != nil {
		s.t.Errorf("fault %d: %v", turn, err)
	}
}

func killOne(_ context.Context, l *lab.Lab, turn int) error {
	present := l.Present()
	present[turn%len(present)].Kill()
	return l.StartAll()
}

func killAll(_ context.Context, l *lab.Lab, _ int) error {
	l.KillAll()
	return l.StartAll()
}

// coldStart restarts the members from their stores alone.
func coldStart(_ context.Context, l *lab.Lab, _ int) error {
	err := l.StopAll()
	for _, m := range l.All() {
		if err == nil { // otherwise a store may lack acknowledged writes
			err = m.RemoveLogs()
		}
	}
	return errors.Join(err, l.StartAll())
}

// movePartitions moves half of the partitions, each to the next group. With one group it kills a member instead.
func movePartitions(ctx context.Context, l *lab.Lab, turn int) error {
	g, err := l.Connect(ctx)
	if err != nil {
		return err
	}
	defer g.Close()
	if len(g.Router().State().Groups) == 1 {
		return killOne(ctx, l, turn)
	}
	for p := turn % 2; p < partitions && err == nil; p += 2 {
		state := g.Router().State()
		to := int(state.Table[p])%len(state.Groups) + 1
		err = lab.Poll(ctx, patience, "move a partition", func(ctx context.Context) error {
			if err := manage.Move(ctx, g, strconv.Itoa(p), to); int(g.Router().State().Table[p]) != to {
				return errors.Join(errors.New("it has not moved"), err)
			}
			return nil
		})
	}
	return err
}
