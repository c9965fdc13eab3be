package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/meter"
)

// loners is how many calls a client has under way before the next joins a party.
const loners = callroute.MinCalls - 1

// threeAt starts three members with one partition at a level, and returns them, the leader, and a
// client that has found it.
func threeAt(t *testing.T, level space.Level, c *turnstile) (*rig, *localNode, *Router) {
	t.Helper()
	g := newRig(t, 3, NodeConfig{Dir: "data", Partitions: 1, Groups: 1, Handlers: c})
	g.startEarly("a", "b", "c")
	g.raiseTo(level)
	client := g.client("client")
	write(t, client, defaultSpace(t, client), "other", "")
	leader, _ := g.roles("hot")
	return g, g.nodes[leader], client
}

// crowded is a line that is held up, with the loners of a client in it: its next calls come in parties.
func crowded(t *testing.T, level space.Level, c *turnstile) (*rig, *queueing, *numbers) {
	t.Helper()
	g, leader, client := threeAt(t, level, c)
	x, got := queueingAt(t, leader, c), &numbers{got: []int{1}}
	x.r = client
	x.throng(loners, got)
	return g, x, got
}

// throng starts calls at once that have to succeed, and returns when they stand in line.
func (x *queueing) throng(calls int, got *numbers) {
	for range calls {
		x.wg.Go(func() {
			n, err := pass(x.t.Context(), x.r, "hot")
			if err != nil {
				x.t.Error(err)
			}
			got.add(n)
		})
	}
	synctest.Wait()
}

// inLine returns how many calls stand in line, and how many of them have come in parties.
func (x *queueing) inLine() (all, ushered int) {
	q := x.n.replicaOf(1).hotKeys.Queues(0)[0]
	return q.Calls, q.Enqueued
}

// A crowd comes in parties from LevelIndexChecks on, and not before: a member may be of a program that
// knows none. Either way each call takes effect once, and is counted once.
func TestACrowdComesInParties(t *testing.T) {
	for level, want := range map[space.Level]int{space.LevelIndexChecks - 1: 0, space.LevelIndexChecks: 500} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, x, got := crowded(t, level, &turnstile{})
				x.throng(500, got)
				if all, ushered := x.inLine(); all != loners+500 || ushered != want {
					t.Errorf("%d calls stand in line, %d of them out of parties", all, ushered)
				}
				x.wg.Wait()
				got.once(t)
				counts := x.n.monitor.Requests.Read()[meter.Key{Door: meter.Member, Op: "invoke"}]
				if counts.Results[meter.OK] != loners+500 {
					t.Errorf("counted: %v", counts.Results)
				}
			})
		})
	}
}

// A client has hardly more calls in a line than one connection carries. The others wait, and are not refused.
func TestPartiesDoNotFillALine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, x, got := crowded(t, space.LevelIndexChecks, &turnstile{})
		x.throng(3*rpc.MaxParty, got)
		if all, _ := x.inLine(); all != loners+rpc.MaxParty {
			t.Errorf("%d calls stand in line", all)
		}
		x.wg.Wait()
		got.once(t)
	})
}

// Nobody in a party waits for the answer of a handler that takes long, which is served all the same.
func TestAPartyDoesNotWaitForItsSlowest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, x, _ := crowded(t, space.LevelIndexChecks, &turnstile{during: func(_ context.Context, call *Invocation) {
			if string(call.Body) == "slow" {
				time.Sleep(2 * time.Second)
			}
		}})
		start := time.Now()
		var places []int
		err := x.send(t.Context(), []string{"", "slow", ""}, func(a *rpc.Answer) {
			at, out := a.Place, a.Outcome
			if slow := time.Since(start) > time.Second; out.Err != nil || space.Aborted(out.Reply) || slow != (at == 1) {
				t.Errorf("call %d, after %v: %v", at, time.Since(start), out.Err)
			}
			places = append(places, at)
		})
		if err != nil || !slices.Equal(places, []int{0, 2, 1}) {
			t.Errorf("answered: %v, %v", places, err)
		}
		x.wg.Wait()
		if v, _ := read(t, x.r, defaultSpace(t, x.r), "hot"); v != fmt.Sprint(1+loners+3) {
			t.Errorf("the entry is %s", v)
		}
	})
}

// send sends one party, of calls with these bodies.
func (x *queueing) send(ctx context.Context, bodies []string, answer func(*rpc.Answer)) error {
	svc, err := x.r.Member(ctx, x.n.ID)
	if err != nil {
		return err
	}
	p := x.n.replicaOf(1).FSM.Partition(0)
	var party rpc.Party
	for i, body := range bodies {
		party.Add(1, &Invocation{
			Key: []byte("hot"), Body: []byte(body), History: p.History(), Session: 7, Sequence: uint64(i + 1), Acked: 1,
			Deadline: x.n.replicaOf(1).serving().Now(0).Add(time.Minute),
		}, time.Minute)
	}
	return party.Send(ctx, svc.(*rpc.Remote), answer)
}

// Who leaves a party is not kept, and takes nobody along. When all have left, none of them is served.
func TestCallersLeaveAParty(t *testing.T) {
	for _, stay := range []int{0, 50} {
		synctest.Test(t, func(t *testing.T) {
			c := &turnstile{}
			_, x, _ := crowded(t, space.LevelIndexChecks, c)
			ctx, cancel := context.WithCancel(t.Context())
			start, runs := time.Now(), c.runs.Load()
			for i := range 50 {
				x.wg.Go(func() {
					if _, err := pass(ctx, x.r, "hot"); !errors.Is(err, ErrIndeterminate) || time.Since(start) != 0 {
						t.Errorf("after %v: %v", time.Since(start), err)
					}
				})
				if i < stay {
					x.wg.Go(func() {
						if _, err := pass(t.Context(), x.r, "hot"); err != nil {
							t.Errorf("one who stays: %v", err)
						}
					})
				}
			}
			synctest.Wait()
			cancel()
			time.Sleep(held50 - time.Millisecond)
			if all, ushered := x.inLine(); all-ushered != loners {
				t.Errorf("%d calls were sent again", all-ushered-loners)
			}
			x.wg.Wait()
			if runs = c.runs.Load() - runs; stay == 0 && runs != loners {
				t.Errorf("%d handlers were run", runs)
			}
		})
	}
}

// A call whose caller has run out of time does not run, although others keep its party's request open.
func TestCallsOfAPartyKeepTheirDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &turnstile{}
		_, x, got := crowded(t, space.LevelIndexChecks, c)
		ctx, cancel := context.WithTimeout(t.Context(), held50/2)
		defer cancel()
		for range 50 {
			x.wg.Go(func() {
				if _, err := pass(ctx, x.r, "hot"); !errors.Is(err, ErrIndeterminate) {
					t.Errorf("a caller without time is told: %v", err)
				}
			})
			x.wg.Go(func() {
				n, _ := pass(t.Context(), x.r, "hot")
				got.add(n)
			})
		}
		x.wg.Wait()
		got.once(t)
		if v, _ := read(t, x.r, defaultSpace(t, x.r), "hot"); v != fmt.Sprint(1+loners+50) {
			t.Errorf("the entry is %s", v)
		}
	})
}

// The leader dies while it serves a party: each call takes effect once, there or at the next one.
func TestAPartyOutlivesItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &turnstile{during: func(context.Context, *Invocation) { time.Sleep(time.Millisecond) }}
		g, x, got := crowded(t, space.LevelIndexChecks, c)
		x.throng(300, got)
		time.Sleep(held50 + 150*time.Millisecond)
		g.crash(string(x.n.ID))
		x.wg.Wait()
		got.once(t)
		if v, _ := read(t, x.r, defaultSpace(t, x.r), "hot"); v != fmt.Sprint(1+loners+300) {
			t.Errorf("the entry is %s", v)
		}
	})
}

// The answers to a party are lost: its calls have them when they come again, and no second effect.
func TestAPartyLosesItsAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, x, got := crowded(t, space.LevelIndexChecks, &turnstile{})
		x.throng(300, got)
		g.net.CutOneWay(string(x.n.ID), "client")
		time.Sleep(2 * held50)
		g.net.Reset(string(x.n.ID), "client")
		g.net.Heal(string(x.n.ID), "client")
		x.wg.Wait()
		got.once(t)
		if v, _ := read(t, x.r, defaultSpace(t, x.r), "hot"); v != fmt.Sprint(1+loners+300) {
			t.Errorf("the entry is %s", v)
		}
	})
}

// Calls with one key that do not meet have no line, and run side by side however many they are.
func TestACrowdWithoutALineGoesOneByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running, most atomic.Int32
		_, _, client := threeAt(t, space.LevelIndexChecks, &turnstile{
			refuse: func(*Invocation, int) error { return errors.New("closed") },
			during: func(context.Context, *Invocation) {
				running.Add(1)
				time.Sleep(held50)
				most.CompareAndSwap(0, running.Load())
			},
		})
		var wg sync.WaitGroup
		for range 200 {
			wg.Go(func() {
				if _, err := pass(t.Context(), client, "hot"); !errors.As(err, new(*HandlerError)) {
					t.Errorf("a caller is told: %v", err)
				}
			})
		}
		wg.Wait()
		if most.Load() != 200 || running.Load() != 200 {
			t.Errorf("%d handlers were run, %d of them side by side", running.Load(), most.Load())
		}
	})
}
