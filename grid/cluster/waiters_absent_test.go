package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// waitKind is one of the ways to wait for the entry "{q}".
type waitKind struct {
	name       string
	code       space.OpCode
	everywhere bool
}

func waitKinds() []waitKind {
	return []waitKind{
		{"take by key", space.OpTake, false},
		{"claim by key", space.OpClaim, false},
		{"take in one partition", space.OpTakeMatch, false},
		{"claim in one partition", space.OpClaimMatch, false},
		{"claim in all partitions", space.OpClaimMatch, true},
		{"take in all partitions", space.OpTakeMatch, true},
	}
}

// await waits for two minutes at most and returns what it got.
func (k waitKind) await(ctx context.Context, r *Router, id space.ID) []space.Entry {
	c := &Call{Partition: at(r, "{q}"), Ops: []space.Op{{Code: k.code, Space: id, Flags: space.FlagReturn, Wait: 2 * time.Minute}}}
	if k.code == space.OpTake || k.code == space.OpClaim {
		c.Ops[0].Key = []byte("{q}")
	}
	if k.everywhere {
		c.Reply, c.Err = r.WaitAny(ctx, c.Ops[0])
	} else {
		r.Wait(ctx, c)
	}
	if router.Failure(c) != nil {
		return nil
	}
	return c.Reply.Results[0].Entries
}

// newQueue creates a space for a queue.
func (g *rig) newQueue(r *Router, name string) *queue {
	g.t.Helper()
	reply, err := r.Control(g.t.Context(), &CreateSpace{Definition: space.Definition{Name: name}})
	if err != nil || reply.Code != OK {
		g.t.Fatal(reply, err)
	}
	return g.queue(reply.Space)
}

// enqueue starts a blocking caller, and returns once it is in the wait queue.
func (q *queue) enqueue(wg *sync.WaitGroup, wait func()) {
	q.g.t.Helper()
	before := q.waiting()
	wg.Go(wait)
	q.g.eventually("the caller waits", func() bool { return q.waiting() > before })
}

// Waiters whose callers have died take nothing and use up no attempt. However many there
// are, they delay a live waiter behind them by a bounded time.
func TestDeadCallersTakeNothing(t *testing.T) {
	const dead = 4
	restartAll := func(g *rig, host string) {
		g.net.Cut(host, "a")
		g.net.Cut(host, "b")
		g.net.Cut(host, "c")
		for _, name := range []string{"a", "b", "c"} {
			g.crash(name)
		}
		g.start("a", "b", "c")
		g.ready()
	}
	for name, death := range map[string]struct {
		kill  func(g *rig, host string)
		delay time.Duration
	}{
		"killed":             {func(g *rig, host string) { g.net.Crash(host) }, closedGrace + 2*dutyEvery},
		"vanished":           {func(g *rig, host string) { g.net.Cut(host, "a"); g.net.Cut(host, "b"); g.net.Cut(host, "c") }, 2*absentGrace + 3*dutyEvery},
		"with all its peers": {restartAll, absentGrace + 2*dutyEvery},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, 3, NodeConfig{Dir: "data", Partitions: 3})
				g.start("a", "b", "c")
				g.ready()
				g.eventually("the cluster is whole", g.whole)
				live := g.client("live")
				ctx, stop := context.WithCancel(t.Context())
				var dying, living sync.WaitGroup
				defer dying.Wait()
				defer stop()
				var queues []*queue
				doomed := g.client("doomed")
				for i, kind := range waitKinds() {
					q := g.newQueue(live, fmt.Sprint("q", i))
					queues = append(queues, q)
					for range dead {
						q.enqueue(&dying, func() { kind.await(ctx, doomed, q.id) })
					}
				}
				death.kill(g, "doomed")
				queues[0].leader()
				for i, kind := range waitKinds() {
					delay := death.delay
					if kind.everywhere && kind.code == space.OpTakeMatch {
						delay = dead*(router.HoldTime+resolveEvery) + delay // each reservation ends by itself
					}
					living.Go(func() {
						written := time.Now()
						queues[i].put(t.Context(), live, "{q}")
						got := kind.await(t.Context(), live, queues[i].id)
						if took := time.Since(written); len(got) != 1 || got[0].Attempts != 0 || took > delay {
							t.Errorf("%s: the live caller got %v after %v, want the entry within %v", kind.name, got, took, delay)
						}
					})
				}
				living.Wait()
			})
		})
	}
}

// A caller that was cut off for long enough to be parked keeps its position in the queue.
func TestAParkedCallerKeepsItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 1, NodeConfig{})
		g.start("a")
		g.ready()
		r := g.nodes["a"].Router()
		q := g.queue(defaultSpace(t, r))
		var wg sync.WaitGroup
		for i, r := range []*Router{g.client("away"), r, r} {
			q.enqueue(&wg, func() { q.take(t.Context(), r, i, space.Op{Wait: time.Minute}) })
		}
		g.net.Cut("away", "a")
		q.put(t.Context(), r, "{q}1")
		time.Sleep(3 * absentGrace)
		g.net.Heal("away", "a")
		time.Sleep(time.Second)
		q.put(t.Context(), r, "{q}0")
		q.put(t.Context(), r, "{q}2")
		wg.Wait()
		q.check(r)
		if len(q.mu.taken) != 3 || slices.ContainsFunc(q.mu.taken, func(h handed) bool { return h.key != fmt.Sprint("{q}", h.taker) }) {
			t.Errorf("handed out: %v", q.mu.taken)
		}
	})
}

// A client that predates the two-phase hand-out gets an entry at once while its request is recent,
// through its usual resend after that, and not at all once it is gone.
func TestEarlierClientsAreConfirmedToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := alone(t, NodeConfig{})
		r := n.Router()
		id, p := defaultSpace(t, r), at(r, "{q}")
		group := r.State().Table[p]
		greetings, err := n.Hello(t.Context(), group)
		if err != nil {
			t.Fatal(err)
		}
		hello := greetings[slices.IndexFunc(greetings, func(x Greeting) bool { return x.Partition == p })]
		// take reports whether one request has brought the entry.
		take := func(ctx context.Context, session space.SessionID) bool {
			c := space.Command{
				History: hello.History, Session: session, Sequence: 1, Acked: 1, Deadline: hello.Clock.Add(2 * time.Minute),
				Ops: []space.Op{{Code: space.OpTake, Space: id, Key: []byte("{q}"), Wait: time.Minute}},
			}
			out := n.Submit(ctx, group, []Submission{{Partition: p, Command: c.Append(nil)}})[0]
			return out.Err == nil && len(out.Reply) > 0 && space.Code(out.Reply[0]) == space.OK
		}
		var wg sync.WaitGroup
		defer wg.Wait()
		writeAfter := func(d time.Duration) {
			wg.Go(func() {
				time.Sleep(d)
				write(t, r, id, "{q}", "v")
			})
		}
		if writeAfter(backoff.Max / 2); !take(t.Context(), 1) {
			t.Error("a young request has to be repeated")
		}
		if writeAfter(time.Second); take(t.Context(), 2) || !take(t.Context(), 2) {
			t.Error("an older request is not served by its repeat")
		}
		gone, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		take(gone, 3)
		write(t, r, id, "{q}", "v")
		if _, there := read(t, r, id, "{q}"); !there {
			t.Error("the entry was taken for a client that had gone")
		}
	})
}
