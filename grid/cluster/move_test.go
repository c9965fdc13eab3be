package cluster

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// atStep is a log that calls a function when a member has done a step of a move.
type atStep struct {
	slog.Handler
	do func(step string)
}

func (atStep) Enabled(context.Context, slog.Level) bool { return true }
func (l atStep) WithAttrs([]slog.Attr) slog.Handler     { return l }

func (l atStep) Handle(_ context.Context, r slog.Record) error {
	if r.Message == scale.MoveMessage {
		r.Attrs(func(step slog.Attr) bool {
			l.do(step.Value.String())
			return false
		})
	}
	return nil
}

// Whichever step a move is cancelled at, exactly one group has the partition afterwards, with every
// write. It is never served by two groups, or by one that the table does not name.
func TestACancellationAtEachStep(t *testing.T) {
	var hook func(step string)
	log := slog.New(atStep{slog.DiscardHandler, func(step string) { hook(step) }})
	inRig(t, 1, NodeConfig{Groups: 2, Logger: log}, func(t *testing.T, g *rig, r *Router) {
		n, id, p := g.nodes["a"], defaultSpace(t, r), at(r, "k")
		var cancelAt, written atomic.Int64
		hook = func(step string) {
			go func() {
				c := &Call{Partition: p, Ops: []space.Op{{Code: space.OpWrite, Space: id, Key: fmt.Append(nil, "{k}", written.Add(1))}}}
				if r.Do(t.Context(), []*Call{c}); c.Err != nil {
					t.Errorf("a write at %s: %v", step, c.Err)
				}
			}()
			time.Sleep(10 * time.Millisecond)
			if other := 3 - r.State().Table[p]; n.replicaOf(other).FSM.Partition(p) != nil {
				t.Errorf("at %s group %d serves the partition", step, other)
			}
			if step == scale.Steps[cancelAt.Load()] {
				n.Control(t.Context(), &CancelMove{Partition: p})
			}
		}
		for i, step := range scale.Steps {
			cancelAt.Store(int64(i))
			home := r.State().Table[p]
			g.order(&MovePartition{Partition: p, To: 3 - home})
			time.Sleep(time.Second)
			if i >= slices.Index(scale.Steps, scale.StepDecide) {
				home = 3 - home
			}
			has, other := n.replicaOf(home).FSM.Partition(p), n.replicaOf(3-home).FSM
			if r.State().Table[p] != home || has == nil || has.Count(id) != int(written.Load()) || other.PartitionOrFrozen(p) != nil || other.Sealed() != nil {
				t.Fatalf("cancelled at %s, group %d is not alone with %d entries: %+v", step, home, written.Load(), g.scale())
			}
		}
	})
}

// A client that never refreshes its table keeps asking the group that a partition has left. It is served while
// the partition is copied back to that group, which may take minutes.
func TestAStaleClientIsServedWhileAPartitionReturns(t *testing.T) {
	hook := func(string) {}
	log := slog.New(atStep{slog.DiscardHandler, func(step string) { hook(step) }})
	inRig(t, 1, NodeConfig{Groups: 2, Logger: log}, func(t *testing.T, g *rig, r *Router) {
		front, id, p := &g.nodes["a"].front, defaultSpace(t, r), at(r, "k")
		home := r.State().Table[p]
		var served atomic.Int64
		hook = func(step string) {
			if r.State().Table[p] == home || slices.Index(scale.Steps, step) >= slices.Index(scale.Steps, scale.StepFreeze) {
				return
			}
			served.Add(1)
			if _, err := front.Read(t.Context(), home, Linearizable, []Get{{Partition: p, Space: id, Key: []byte("k")}}); err != nil {
				t.Errorf("a read at %s: %v", step, err)
			}
			greetings, err := front.Hello(t.Context(), home)
			if !slices.ContainsFunc(greetings, func(x Greeting) bool { return x.Partition == p }) {
				t.Errorf("the handshake at %s lacks the partition: %v", step, err)
			}
		}
		for _, to := range []GroupID{3 - home, home} {
			g.order(&MovePartition{Partition: p, To: to})
			time.Sleep(time.Second)
		}
		if want := slices.Index(scale.Steps, scale.StepFreeze); served.Load() != int64(want) || r.State().Table[p] != home {
			t.Errorf("asked at %d of %d steps, and the partition is in group %d", served.Load(), want, r.State().Table[p])
		}
	})
}

// No input makes the decoder of an arrival request panic, and valid input round-trips.
func FuzzArrival(f *testing.F) {
	f.Add((&arrivalRequest{group: 2, move: 5, step: &group.MoveStep{Kind: group.StepPart, Move: 5, Data: []byte("export")}}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		q, err := decodeArrival(b)
		if err != nil {
			return
		}
		if again, err := decodeArrival(q.encode()); err != nil || !bytes.Equal(again.encode(), q.encode()) {
			t.Fatalf("%+v does not read again: %v", q, err)
		}
	})
}
