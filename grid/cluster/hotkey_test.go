package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/hotkey"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// turnstile is an Invoker that increments the entry at the call's key and responds with the new
// value. runs counts the handler runs.
type turnstile struct {
	runs atomic.Int64
	// refuse, if set, refuses calls based on the value that they read.
	refuse func(call *Invocation, was int) error
	// during runs inside of every handler.
	during func(ctx context.Context, call *Invocation)
}

func (c *turnstile) Invoke(ctx context.Context, call *Invocation, v View) ([]space.Op, error) {
	c.runs.Add(1)
	id := v.Definition(DefaultSpace).ID
	e, _ := v.Get(id, call.Key)
	was, _ := strconv.Atoi(string(e.Value)) // a missing entry counts as 0
	ops := []space.Op{{Code: space.OpCheck, Space: id, Key: call.Key, Match: e.Version}}
	if c.during != nil {
		c.during(ctx, call)
	}
	if c.refuse != nil {
		if err := c.refuse(call, was); err != nil {
			return ops, &HandlerError{Message: err.Error()}
		}
	}
	value := strconv.AppendInt(nil, int64(was)+1, 10)
	if string(call.Body) == spoilt {
		ops = append(ops, space.Op{Code: space.OpWrite, Space: id, Key: call.Key, Value: value}, space.Op{Code: space.OpTake, Space: id, Key: []byte("absent")})
		return append(ops, space.Op{Code: space.OpRespond, Value: value}), nil
	}
	return append(ops, space.Op{Code: space.OpWrite, Space: id, Key: call.Key, Value: value}, space.Op{Code: space.OpRespond, Value: value}), nil
}

// spoilt is the body of a call whose transaction fails at Apply.
const spoilt = "spoilt"

// pass increments a key and returns the new value.
func pass(ctx context.Context, r *Router, key string) (int, error) {
	reply, err := r.Invoke(ctx, "unit", "pass", at(r, key), []byte(key), nil)
	if err == nil {
		err = reply.Err()
	}
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(reply.Results[2].Entries[0].Value))
}

// numbers collects the values that callers received.
type numbers struct {
	mu  sync.Mutex
	got []int
}

func (n *numbers) add(i int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.got = append(n.got, i)
}

// once fails the test unless the numbers are 1 to n, each exactly once.
func (n *numbers) once(t *testing.T) {
	t.Helper()
	slices.Sort(n.got)
	for i, x := range n.got {
		if x != i+1 {
			t.Fatalf("of %d answers, number %d is %d", len(n.got), i+1, x)
		}
	}
}

// A thousand callers of one entry are each served exactly once while the leader keeps changing and
// crashing: the entry equals the number of responses, and no two responses are equal. A cluster at an
// early level is slower.
func TestEveryCallerOfAHotEntryCountsOnce(t *testing.T) {
	for level, callers := range map[space.Level]int{space.NewestLevel: 1000, space.LevelFirst: 60} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &turnstile{}
				g := newRig(t, 3, NodeConfig{Dir: "data", Partitions: 2, Groups: 1, Handlers: c})
				if level == space.LevelFirst {
					g.startEarly("a", "b", "c")
				} else {
					g.start("a", "b", "c")
				}
				g.ready()
				g.eventually("the cluster is whole", g.whole)
				g.eventually("it is at its level", func() bool { return g.levels(level) })
				var got numbers
				var wg sync.WaitGroup
				for i := range callers {
					r := g.nodes[name(i%2)].Router()
					wg.Go(func() {
						for range 5 {
							n, err := pass(t.Context(), r, "hot")
							if err != nil {
								t.Errorf("a caller is told: %v", err)
								return
							}
							got.add(n)
							time.Sleep(time.Duration(n%7) * 50 * time.Millisecond)
						}
					})
				}
				done := make(chan struct{})
				go func() { wg.Wait(); close(done) }()
				changes := 0
				for open := true; open; {
					select {
					case <-done:
						open = false
					case <-time.After(200 * time.Millisecond):
						for _, name := range sortedNames(g.nodes) {
							h := g.nodes[name].replicaOf(1)
							if h == nil || h.serving() == nil {
								continue
							}
							if changes++; name == "c" {
								g.crash("c")
								g.start("c")
							} else if err := g.nodes[name].HandOver(t.Context(), 1); err != nil {
								t.Log(err) // the others may not be ready
							}
							break
						}
					}
				}
				if len(got.got) != 5*callers || changes == 0 {
					t.Errorf("%d answers, %d changes of the leader", len(got.got), changes)
				}
				got.once(t)
				r := g.nodes["a"].Router()
				if v, _ := read(t, r, defaultSpace(t, r), "hot"); v != fmt.Sprint(5*callers) {
					t.Errorf("the entry is %s after %d answers", v, 5*callers)
				}
				t.Logf("%d answers, %d runs, %d changes of the leader", len(got.got), c.runs.Load(), changes)
				g.agree()
			})
		})
	}
}

// queueing is a fixture with a queue whose first call is blocked. Calls that arrive meanwhile queue
// up in order.
type queueing struct {
	t  *testing.T
	n  *localNode
	r  *Router
	c  *turnstile
	wg sync.WaitGroup
}

const (
	opener = "opener" // the body of the call that opens the queue
	held50 = 50 * time.Millisecond
)

// newQueueing opens a single member and a queue at the key "hot", whose first call returns 1. The
// first batch runs for held50.
func newQueueing(t *testing.T, c *turnstile) *queueing {
	t.Helper()
	return queueingAt(t, alone(t, NodeConfig{Partitions: 1, Handlers: c}), c)
}

// queueingAt is newQueueing at the leader of a grid of one partition.
func queueingAt(t *testing.T, leader *localNode, c *turnstile) *queueing {
	t.Helper()
	x := &queueing{t: t, n: leader, r: leader.Router(), c: c}
	met, during := false, c.during
	c.during = func(ctx context.Context, call *Invocation) {
		switch {
		case string(call.Body) != opener:
			if during != nil {
				during(ctx, call)
			}
		case !met:
			met = true
			write(t, x.r, defaultSpace(t, x.r), "hot", "0")
		default:
			time.Sleep(held50)
		}
	}
	x.come(t.Context(), opener, func(n int, err error) {
		if n != 1 || err != nil {
			t.Errorf("the first call: %d, %v", n, err)
		}
	})
	if len(x.n.replicaOf(1).hotKeys.Queues(0)) != 1 {
		t.Fatal("there is no line")
	}
	return x
}

// come starts a call and returns when it is queued.
func (x *queueing) come(ctx context.Context, body string, done func(int, error)) {
	x.wg.Go(func() {
		reply, err := x.r.Invoke(ctx, "unit", "pass", 0, []byte("hot"), []byte(body))
		if err == nil {
			err = reply.Err()
		}
		n := 0
		if err == nil {
			last := reply.Results[len(reply.Results)-1]
			if n, _ = strconv.Atoi(string(last.Entries[0].Value)); last.Count == Refused {
				err = &HandlerError{Message: string(last.Entries[0].Value)}
			}
		}
		done(n, err)
	})
	synctest.Wait()
}

// A call is not refused because of a write that never commits. All earlier calls in its batch appear
// to take what it wants, but none of them commits.
func TestNobodyIsRefusedForWhatNeverHappened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &turnstile{refuse: func(call *Invocation, was int) error {
			if was > 1 && string(call.Body) != spoilt {
				return errors.New("taken")
			}
			return nil
		}}
		x := newQueueing(t, c)
		for range 5 {
			x.come(t.Context(), spoilt, func(_ int, err error) {
				if !errors.Is(err, space.ErrNotFound) {
					t.Errorf("a call whose transaction cannot be carried out: %v", err)
				}
			})
		}
		x.come(t.Context(), "", func(n int, err error) {
			if n != 2 || err != nil {
				t.Errorf("the only one that could: %d, %v", n, err)
			}
		})
		x.come(t.Context(), "", func(_ int, err error) {
			if refused := new(HandlerError); !errors.As(err, &refused) || refused.Message != "taken" {
				t.Errorf("the one behind it: %v", err)
			}
		})
		x.wg.Wait()
	})
}

// A call that leaves the queue is not run and delays no other call.
func TestACallerLeavesTheLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ran atomic.Int32
		c := &turnstile{during: func(context.Context, *Invocation) { ran.Add(1) }}
		x := newQueueing(t, c)
		ctx, cancel := context.WithCancel(t.Context())
		start := time.Now()
		x.come(ctx, "", func(_ int, err error) {
			if !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrIndeterminate) || time.Since(start) != 0 {
				t.Errorf("after %v: %v", time.Since(start), err)
			}
		})
		x.come(t.Context(), "", func(n int, err error) {
			if n != 2 || err != nil {
				t.Errorf("the one behind: %d, %v", n, err)
			}
		})
		cancel()
		x.wg.Wait()
		if ran.Load() != 1 {
			t.Errorf("%d handlers were run", ran.Load())
		}
	})
}

// When the leader steps down, a queued call does not wait for the handler before it.
func TestWhoStandsInLineIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newQueueing(t, &turnstile{})
		h := x.n.replicaOf(1)
		start := time.Now()
		x.wg.Go(func() {
			_, err := x.n.Invoke(t.Context(), 1, Invocation{Key: []byte("hot")})
			if !errors.As(err, new(*NotLeaderError)) || time.Since(start) != 0 {
				t.Errorf("after %v: %v", time.Since(start), err)
			}
		})
		synctest.Wait()
		h.hotKeys.Release(&NotLeaderError{Group: 1})
		x.wg.Wait()
	})
}

// A full queue rejects a call at once, and a later retry succeeds.
func TestAFullLineRefusesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newQueueing(t, &turnstile{})
		var got numbers
		other := NewRouter(RouterConfig{Topology: x.n.Topology(), Self: x.n.ID, Local: x.n})
		defer other.Close()
		for i := range rpc.MaxLine {
			r := []*Router{x.r, other}[i%2] // no client has so many requests open in one partition
			x.wg.Go(func() {
				n, err := pass(t.Context(), r, "hot")
				if err != nil {
					t.Error(err)
				}
				got.add(n)
			})
		}
		synctest.Wait()
		start := time.Now()
		x.come(t.Context(), "", func(_ int, err error) {
			if !errors.Is(err, ErrLineFull) || !errors.Is(err, ErrOverloaded) || !errors.Is(err, ErrUnavailable) || time.Since(start) != 0 {
				t.Errorf("after %v: %v", time.Since(start), err)
			}
			if again := rpc.FromWire(rpc.ToWire(err)); !errors.Is(again, ErrLineFull) {
				t.Errorf("over a connection: %v", again)
			}
		})
		x.wg.Wait()
		got.add(1) // the first call's
		got.once(t)
		if n, err := pass(t.Context(), x.r, "hot"); n != rpc.MaxLine+2 || err != nil {
			t.Errorf("later: %d, %v", n, err)
		}
	})
}

// A slow handler blocks its queue only briefly, and its call still completes.
func TestASlowHandlerIsPassedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &turnstile{during: func(_ context.Context, call *Invocation) {
			if string(call.Body) == "slow" {
				time.Sleep(2 * time.Second)
			}
		}}
		x := newQueueing(t, c)
		start := time.Now()
		x.come(t.Context(), "", func(n int, err error) {
			if n != 2 || err != nil || time.Since(start) > held50+hotkey.HandlerTime {
				t.Errorf("the one before it: %d, %v, after %v", n, err, time.Since(start))
			}
		})
		x.come(t.Context(), "slow", func(n int, err error) {
			if n != 103 || err != nil {
				t.Errorf("the slow one: %d, %v", n, err)
			}
		})
		for i := range 100 {
			x.come(t.Context(), "", func(n int, err error) {
				if n != i+3 || err != nil || time.Since(start) > held50+hotkey.HandlerTime {
					t.Errorf("number %d behind it: %d, %v, after %v", i, n, err, time.Since(start))
				}
			})
		}
		x.wg.Wait()
	})
}

// Queued calls do not block reads on the same connection, even if they reach its request limit.
func TestALineLeavesRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &turnstile{during: func(context.Context, *Invocation) { time.Sleep(held50) }}
		g := newRig(t, 2, NodeConfig{Partitions: 1, Handlers: c})
		g.start("a", "b")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		if g.nodes["a"].replicaOf(1).serving() != nil {
			r = g.nodes["b"].Router() // use the member that is not the leader
		}
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range 2000 {
			wg.Go(func() { _, _ = pass(ctx, r, "hot") }) // few of them get to run
		}
		synctest.Wait()
		start := time.Now()
		if _, ok := read(t, r, defaultSpace(t, r), "other"); ok || time.Since(start) > held50 {
			t.Errorf("%v, after %v", ok, time.Since(start))
		}
		cancel()
		wg.Wait()
	})
}

// A queue does not delay calls to other entries, even in the same partition.
func TestOtherEntriesDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newQueueing(t, &turnstile{})
		start := time.Now()
		if n, err := pass(t.Context(), x.r, "cold"); n != 1 || err != nil || time.Since(start) != 0 {
			t.Errorf("%d, %v, after %v", n, err, time.Since(start))
		}
		x.wg.Wait()
	})
}

// Writers that abort a whole batch yield the entry to the next one.
func TestOthersGiveWayToALine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r *Router
		var id space.ID
		var others sync.WaitGroup
		c := &turnstile{during: func(context.Context, *Invocation) {
			others.Go(func() {
				one(t, r, "hot", space.Op{
					Code: space.OpChange, Space: id, Key: []byte("hot"), Flags: space.FlagCreate, Mutations: []space.Mutation{{Code: space.MutAdd, Arg: []byte{1}}},
				})
			})
			time.Sleep(time.Millisecond)
		}}
		r = alone(t, NodeConfig{Partitions: 1, Handlers: c}).Router()
		id = defaultSpace(t, r)
		if _, err := pass(t.Context(), r, "hot"); err != nil || c.runs.Load() > 3 {
			t.Errorf("after %d runs: %v", c.runs.Load(), err)
		}
		others.Wait()
		if v, _ := read(t, r, id, "hot"); v != fmt.Sprint(c.runs.Load()+1) {
			t.Errorf("the entry is %s after one call and %d changes", v, c.runs.Load())
		}
	})
}

// Handler calls complete although plain writes keep changing the entry.
func TestOthersWriteToAHotEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Partitions: 1, Handlers: &turnstile{}})
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		id := defaultSpace(t, g.nodes["a"].Router())
		var left atomic.Int32
		var changes atomic.Int64
		var wg sync.WaitGroup
		for i := range 20 {
			r := g.nodes[name(i%3)].Router()
			left.Add(1)
			wg.Go(func() {
				defer left.Add(-1)
				for range 20 {
					if _, err := pass(t.Context(), r, "hot"); err != nil {
						t.Error(err)
					}
				}
			})
			wg.Go(func() {
				for left.Load() > 0 {
					reply := one(t, r, "hot", space.Op{
						Code: space.OpChange, Space: id, Key: []byte("hot"), Flags: space.FlagCreate, Mutations: []space.Mutation{{Code: space.MutAdd, Arg: []byte{1}}},
					})
					if reply.Err() != nil {
						t.Error(reply.Err())
					}
					changes.Add(1)
				}
			})
		}
		wg.Wait()
		r := g.nodes["a"].Router()
		if v, _ := read(t, r, id, "hot"); v != fmt.Sprint(400+changes.Load()) {
			t.Errorf("the entry is %s after 400 calls and %d changes", v, changes.Load())
		}
		t.Logf("%d changes", changes.Load())
	})
}
