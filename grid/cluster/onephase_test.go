package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// topologyAt shows a router the grid as a client of an earlier level sees it.
type topologyAt struct {
	Topology
	level space.Level
}

func (t topologyAt) State() *State { return control.AtLevel(t.Topology.State(), t.level) }

// routerAt returns a router that uses what a level offers, and sends everything to svc.
func routerAt(n *localNode, level space.Level, svc Service) *Router {
	return NewRouter(RouterConfig{Topology: topologyAt{n.Topology(), level}, Self: n.ID, Local: svc})
}

// inBothProtocols runs a test in a bubble, at a level with two-phase commit and at one with one-phase commit.
func inBothProtocols(t *testing.T, test func(*testing.T, space.Level)) {
	t.Helper()
	for _, level := range []space.Level{space.LevelOnePhase - 1, space.LevelOnePhase} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, level) }) })
	}
}

// increment returns a transaction that adds one to each key.
func increment(r *Router, id space.ID, keys ...string) (parts []*TxnPart) {
	for _, key := range keys {
		parts = append(parts, partOf(r, space.Op{
			Code: space.OpChange, Flags: space.FlagCreate, Space: id, Key: []byte(key), Mutations: []space.Mutation{{Code: space.MutAdd, Arg: []byte{1}}},
		}))
	}
	return parts
}

func wantValues(t *testing.T, r *Router, id space.ID, keys []string, want string) {
	t.Helper()
	for _, key := range keys {
		if got, _ := read(t, r, id, key); got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
	}
}

// keysOfOneGroup returns two keys in different partitions of one group.
func keysOfOneGroup(r *Router) []string {
	first := map[GroupID]string{}
	for _, key := range keysApart(r, len(r.State().Table)) {
		g := r.State().Table[at(r, key)]
		if first[g] != "" {
			return []string{first[g], key}
		}
		first[g] = key
	}
	return nil
}

// A commit takes effect once if one of its partitions moves to another group before it arrives, or between its lost
// reply and its retry.
func TestOnePhaseOutlivesASplit(t *testing.T) {
	for moved := range 2 {
		for _, arrived := range []bool{false, true} {
			inRig(t, 1, NodeConfig{Groups: 2, Partitions: 4}, func(t *testing.T, g *rig, own *Router) {
				g.order(&SetScale{Manual: new(true)})
				n, id, keys, attempts := g.nodes["a"], defaultSpace(t, own), keysOfOneGroup(own), 0
				r := routerAt(n, space.NewestLevel, commitHook{&n.front, func(submit func() []Outcome) []Outcome {
					if attempts++; attempts > 1 {
						return submit()
					}
					if arrived {
						submit()
					}
					p := at(own, keys[moved])
					to := 3 - own.State().Table[p]
					g.order(&MovePartition{Partition: p, To: to})
					g.eventually("the partition has moved", func() bool { return n.replicaOf(to).FSM.Partition(p) != nil })
					return []Outcome{{Err: ErrIndeterminate}}
				}})
				defer r.Close()
				if err := r.Transact(t.Context(), increment(r, id, keys...)); err != nil {
					t.Errorf("key %d has moved, and the commit had arrived (%v): %v", moved, arrived, err)
				}
				wantValues(t, own, id, keys, "1")
			})
		}
	}
}

// A partition that moves under one-phase commits arrives with all of them, as their home and as another part.
func TestAMoveKeepsOnePhaseCommits(t *testing.T) {
	var hook func()
	log := slog.New(atStep{slog.DiscardHandler, func(string) { hook() }})
	inRig(t, 1, NodeConfig{Groups: 2, Partitions: 4, Logger: log}, func(t *testing.T, g *rig, r *Router) {
		g.order(&SetScale{Manual: new(true)})
		id, keys := defaultSpace(t, r), keysOfOneGroup(r)
		var wg sync.WaitGroup
		var sent atomic.Int64
		hook = func() {
			for _, order := range [][]string{keys, {keys[1], keys[0]}} {
				sent.Add(1)
				wg.Go(func() {
					for {
						// A two-phase commit that waits for the frozen partition may be in the way.
						if err := r.Transact(t.Context(), increment(r, id, order...)); !errors.Is(err, space.ErrLocked) {
							if err != nil {
								t.Error(err)
							}
							return
						}
						time.Sleep(time.Duration(at(r, order[0])+1) * time.Millisecond)
					}
				})
			}
			time.Sleep(10 * time.Millisecond)
		}
		p := at(r, keys[0])
		to := 3 - r.State().Table[p]
		g.order(&MovePartition{Partition: p, To: to})
		time.Sleep(5 * time.Second)
		if wg.Wait(); r.State().Table[p] != to {
			t.Fatalf("the move was given up: %s", control.ScaleOf(r.State()).GivenUp.Reason)
		}
		wantValues(t, r, id, keys, fmt.Sprint(sent.Load()))
	})
}

// A commit that has not arrived when its status is asked for never takes effect. One that has arrived is still known
// after nine minutes, although its coordinator has gone on. The outcomes of the others do not accumulate.
func TestTheStatusOfAOnePhaseCommit(t *testing.T) {
	for _, arrives := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := alone(t, NodeConfig{Partitions: 4})
			id, keys := defaultSpace(t, n.Router()), keysApart(n.Router(), 2)
			var delayed func() []Outcome
			lose := true
			r := routerAt(n, space.NewestLevel, detachedSubmits{commitHook{n, func(submit func() []Outcome) []Outcome {
				if !lose {
					return submit()
				}
				if delayed = submit; arrives {
					submit()
				}
				return []Outcome{{Err: ErrIndeterminate}}
			}}})
			defer r.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			unknown, ok := errors.AsType[*TxnUnknownError](r.Transact(ctx, increment(r, id, keys...)))
			if lose = false; !ok {
				t.Fatal("the outcome is not unknown")
			}
			want := 0
			if arrives {
				for want = 1; want <= 100; want++ {
					if err := r.Transact(t.Context(), increment(r, id, keys...)); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(9 * time.Minute)
			}
			if committed, err := n.Router().TxnStatus(t.Context(), unknown.Ref); committed != arrives || err != nil {
				t.Errorf("the commit had arrived (%v), and its status is %v, %v", arrives, committed, err)
			}
			delayed()
			wantValues(t, r, id, keys, map[bool]string{true: strconv.Itoa(want)}[arrives])
			h, outcomes := n.replicaOf(1), 0
			if err := h.Inspect(t.Context(), func() { outcomes = h.FSM.Partition(at(r, keys[0])).Status().Outcomes }); err != nil || outcomes > 2 {
				t.Errorf("%d outcomes are kept: %v", outcomes, err)
			}
		})
	}
}

// detachedSubmits is a member whose commands outlive their sender, as on a network.
type detachedSubmits struct{ Service }

func (d detachedSubmits) Submit(ctx context.Context, g GroupID, subs []Submission) []Outcome {
	return d.Service.Submit(context.WithoutCancel(ctx), g, subs)
}

// Readers take no lock. One that has seen a one-phase commit in its first partition sees it in the last one too.
func TestReadsSeeAOnePhaseCommitWhole(t *testing.T) {
	n, err := openNode(t.Context(), NodeConfig{Partitions: 4})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := n.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	r := n.Router()
	id, keys := defaultSpace(t, r), keysApart(r, 3)
	var done atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		defer done.Store(true)
		for round := range sweeptest.Count(40) {
			value := strconv.Itoa(10 + round)
			long := &TxnPart{Partition: at(r, keys[1])}
			for i := range 2000 {
				long.Ops = append(long.Ops, writeOp(id, fmt.Sprintf("{%s}%d", keys[1], i), value))
			}
			if err := r.Transact(t.Context(), []*TxnPart{partOf(r, writeOp(id, keys[0], value)), long, partOf(r, writeOp(id, keys[2], value))}); err != nil {
				t.Error(err)
			}
		}
	})
	for !done.Load() {
		first, _ := read(t, r, id, keys[0])
		if last, _ := read(t, r, id, keys[2]); last < first {
			t.Fatalf("the first partition was at round %q, and then the last one at round %q", first, last)
		}
	}
}
