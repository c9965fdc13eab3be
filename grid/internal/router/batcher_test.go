package router

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// countingMember is a leader that answers each operation with the number of operations it has run.
// A retried command gets its first reply again.
type countingMember struct {
	rpc.Service
	// before runs before a request is executed, on the flushing caller's goroutine.
	before func(ctx context.Context, request int, subs []rpc.Submission)

	mu       sync.Mutex
	requests [][]string // the keys in each, in order
	count    int
	answers  map[uint64]space.Reply
	replies  [][]byte // as they were sent
}

func (s *countingMember) Hello(context.Context, control.GroupID) ([]rpc.Greeting, error) {
	gs := make([]rpc.Greeting, len(onlyC{}.State().Table))
	for p := range gs {
		gs[p] = rpc.Greeting{Partition: space.PartitionID(p), History: space.History{1}}
	}
	return gs, nil
}

func (s *countingMember) Submit(ctx context.Context, _ control.GroupID, subs []rpc.Submission) []rpc.Outcome {
	var keys []string
	for i := range subs {
		keys = append(keys, string(commandIn(&subs[i]).Ops[0].Key))
	}
	s.mu.Lock()
	request := len(s.requests)
	s.requests = append(s.requests, keys)
	s.mu.Unlock()
	if s.before != nil {
		s.before(ctx, request, subs)
	}
	outs := make([]rpc.Outcome, len(subs))
	if ctx.Err() != nil {
		for i := range outs {
			outs[i].Err = rpc.ErrIndeterminate
		}
		return outs
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var frame []byte
	for i := range subs {
		c := commandIn(&subs[i])
		id := uint64(subs[i].Partition)<<32 | c.Sequence
		reply, repeated := s.answers[id]
		if !repeated {
			reply = space.Reply{Failed: -1}
			for j := range c.Ops {
				s.count++
				reply.Results = append(reply.Results, space.Result{Count: s.count, Entries: []space.Entry{{Key: c.Ops[j].Key, Value: c.Ops[j].Value}}})
			}
			s.answers[id] = reply
		}
		at := len(frame)
		frame = reply.Append(frame)
		outs[i].Reply = frame[at:len(frame):len(frame)]
		s.replies = append(s.replies, outs[i].Reply)
	}
	return outs
}

func commandIn(sub *rpc.Submission) (c space.Command) {
	if err := space.DecodeCommand(&c, bytes.Clone(sub.Command)); err != nil {
		panic(err)
	}
	return c
}

// onlyC is a Topology of one member, c, with one group and two spaces, of which the
// second has a memory limit.
type onlyC struct{ onlyA }

func (onlyC) State() *control.State {
	return &control.State{
		Table: []control.GroupID{1, 1, 1, 1}, Groups: []control.Group{{ID: 1, Replicas: []control.Replica{{Member: "c"}}}},
		Spaces: []space.Definition{{ID: 1}, {ID: 2, MemoryLimit: 1}},
	}
}

// counted returns a router to a countingMember, with the handshake done.
func counted(t *testing.T, s *countingMember) *Router {
	s.answers = map[uint64]space.Reply{}
	r := NewRouter(RouterConfig{Topology: onlyC{}, Self: "c", Local: s})
	for p := range r.State().Table {
		c := countIn(space.PartitionID(p), 1, "hello")
		r.Do(t.Context(), []*Call{c})
		if err := Failure(c); err != nil {
			t.Fatal(err)
		}
	}
	s.requests = nil
	return r
}

func countIn(p space.PartitionID, id space.ID, key string) *Call {
	return &Call{Partition: p, Ops: []space.Op{{Code: space.OpWrite, Space: id, Key: []byte(key), Value: []byte("v")}}}
}

// callerGroup starts concurrent callers one after the other.
type callerGroup struct {
	t     *testing.T
	r     *Router
	calls []*Call
	wg    sync.WaitGroup
}

// start runs calls on a new goroutine, and returns when all goroutines are blocked.
func (w *callerGroup) start(ctx context.Context, calls ...*Call) {
	w.calls = append(w.calls, calls...)
	w.wg.Go(func() { w.r.Do(ctx, calls) })
	synctest.Wait()
}

// wait waits for all callers and checks that each got its own reply.
func (w *callerGroup) wait() {
	w.t.Helper()
	w.wg.Wait()
	for _, c := range w.calls {
		if err := Failure(c); err != nil {
			w.t.Errorf("%s: %v", c.Ops[0].Key, err)
		} else if e := c.Reply.Results[0].Entries[0]; !bytes.Equal(e.Key, c.Ops[0].Key) {
			w.t.Errorf("%s has the answer of %s", c.Ops[0].Key, e.Key)
		}
	}
}

// gate blocks the first request until open is called.
func gate() (open func(), before func(context.Context, int, []rpc.Submission)) {
	c := make(chan struct{})
	return func() { close(c) }, func(ctx context.Context, request int, _ []rpc.Submission) {
		if request == 0 {
			select {
			case <-c:
			case <-ctx.Done():
			}
		}
	}
}

func expectRequests(t *testing.T, s *countingMember, want ...[]string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.EqualFunc(s.requests, want, slices.Equal) {
		t.Errorf("the requests were %v, want %v", s.requests, want)
	}
}

// Calls that arrive while a request is in flight share the next request, in arrival order, and each
// gets its own reply.
func TestCallersShareARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &countingMember{}
		w := &callerGroup{t: t, r: counted(t, s)}
		open, before := gate()
		s.before = before
		for i, key := range []string{"a", "b", "c", "d", "e"} {
			w.start(t.Context(), countIn(space.PartitionID(i%2), 1, key))
		}
		open()
		w.wait()
		expectRequests(t, s, []string{"a"}, []string{"b", "c", "d", "e"})
	})
}

// Callers are not delayed by the calls of others. Calls for a slow partition bypass batching until
// it recovers. Large calls, and calls for a space with a memory limit, always bypass it.
func TestSomeCallsGoAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &countingMember{}
		w := &callerGroup{t: t, r: counted(t, s)}
		open, before := gate()
		s.before = before
		large := countIn(0, 1, "large")
		large.Ops[0].Value = make([]byte, maxBatchedCallBytes)
		w.start(t.Context(), countIn(0, 1, "a"))
		w.start(t.Context(), countIn(0, 1, "b"))
		w.start(t.Context(), countIn(0, 2, "limited"))
		w.start(t.Context(), large)
		expectRequests(t, s, []string{"a"}, []string{"limited"}, []string{"large"})
		open()
		w.wait()

		// One partition makes its requests wait for a second.
		s.requests = nil
		s.before = func(_ context.Context, request int, subs []rpc.Submission) {
			if request == 0 || slices.ContainsFunc(subs, func(x rpc.Submission) bool { return x.Partition == 3 }) {
				time.Sleep(time.Second)
			}
		}
		w.start(t.Context(), countIn(0, 1, "first"))
		w.start(t.Context(), countIn(1, 1, "beside"))
		w.start(t.Context(), countIn(3, 1, "slow"))
		w.wait()
		for range 5 {
			began := time.Now()
			w.start(t.Context(), countIn(3, 1, "slow"))
			others := &callerGroup{t: t, r: w.r}
			for p := range space.PartitionID(3) {
				others.start(t.Context(), countIn(p, 1, "quick"))
			}
			others.wait()
			if took := time.Since(began); took > 0 {
				t.Errorf("the others waited for %v", took)
			}
			w.wait()
		}
	})
}

// A hung request delays later callers by no more than slowRequestTimeout.
func TestAHungRequestIsNotWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &countingMember{}
		w := &callerGroup{t: t, r: counted(t, s)}
		open, before := gate()
		s.before = before
		w.start(t.Context(), countIn(0, 1, "hung"))
		later := &callerGroup{t: t, r: w.r}
		began := time.Now()
		later.start(t.Context(), countIn(0, 1, "b"))
		later.start(t.Context(), countIn(1, 1, "c"))
		later.wait()
		if took := time.Since(began); took > slowRequestTimeout {
			t.Errorf("they waited for %v", took)
		}
		open()
		w.wait()
		expectRequests(t, s, []string{"hung"}, []string{"b", "c"})
	})
}

// If the flushing caller times out or gives up, the others still get their replies, and nothing is
// executed twice.
func TestTheOthersOutliveWhoCarries(t *testing.T) {
	for _, x := range []struct {
		name  string
		leave func(cancel context.CancelFunc)
	}{
		{"its time is up", func(context.CancelFunc) { time.Sleep(50 * time.Millisecond) }},
		{"it is cancelled", func(cancel context.CancelFunc) { cancel() }},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &countingMember{}
				w := &callerGroup{t: t, r: counted(t, s)}
				open, before := gate()
				s.before = func(ctx context.Context, request int, subs []rpc.Submission) {
					before(ctx, request, subs)
					if request == 1 {
						<-ctx.Done()
					}
				}
				w.start(t.Context(), countIn(0, 1, "a"))
				ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
				defer cancel()
				carrier := &callerGroup{t: t, r: w.r}
				carrier.start(ctx, countIn(0, 1, "carrier"))
				w.start(t.Context(), countIn(1, 1, "b"))
				w.start(t.Context(), countIn(2, 1, "c"))
				open()
				synctest.Wait()
				expectRequests(t, s, []string{"a"}, []string{"carrier", "b", "c"})
				began := time.Now()
				x.leave(cancel)
				w.wait()
				carrier.wg.Wait()
				if took := time.Since(began); took > 50*time.Millisecond {
					t.Errorf("the others waited for %v", took)
				}
				if err := carrier.calls[0].Err; !errors.Is(err, rpc.ErrIndeterminate) {
					t.Errorf("who has gone: %v", err)
				}
				if s.count != len(w.r.State().Table)+3 {
					t.Errorf("%d operations were carried out", s.count)
				}
			})
		})
	}
}

// A caller may give up at any time. While queued, it has had no effect and blocks no other caller,
// even if it was next to flush. While in flight, its outcome is unknown, and the request reads no
// memory that the caller owns.
func TestACallerMayLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &countingMember{}
		w := &callerGroup{t: t, r: counted(t, s)}
		open, first := gate()
		second := make(chan struct{})
		var sent []space.Command
		s.before = func(ctx context.Context, request int, subs []rpc.Submission) {
			first(ctx, request, subs)
			if request == 1 {
				<-second
				for i := range subs {
					sent = append(sent, commandIn(&subs[i]))
				}
			}
		}
		w.start(t.Context(), countIn(0, 1, "a"))
		inLine, aboard := &callerGroup{t: t, r: w.r}, &callerGroup{t: t, r: w.r}
		ctx, leaveLine := context.WithCancel(t.Context())
		inLine.start(ctx, countIn(0, 1, "in line"))
		w.start(t.Context(), countIn(0, 1, "b"))
		ctx, leaveRequest := context.WithCancel(t.Context())
		aboard.start(ctx, countIn(1, 1, "aboard"))
		leaveLine()
		inLine.wg.Wait()
		if err := inLine.calls[0].Err; !errors.Is(err, rpc.ErrUnavailable) || errors.Is(err, rpc.ErrIndeterminate) || !errors.Is(err, context.Canceled) {
			t.Errorf("who has left the line: %v", err)
		}
		open()
		synctest.Wait()
		leaveRequest()
		aboard.wg.Wait()
		c := aboard.calls[0]
		if !errors.Is(c.Err, rpc.ErrIndeterminate) {
			t.Errorf("who has left the request: %v", c.Err)
		}
		copy(c.Ops[0].Key, "changed")
		copy(c.Ops[0].Value, "!")
		c.id.history = space.History{2}
		c.encode(0) // like a caller that reuses the call
		close(second)
		w.wait()
		expectRequests(t, s, []string{"a"}, []string{"b", "aboard"})
		if o := sent[1].Ops[0]; string(o.Key) != "aboard" || string(o.Value) != "v" {
			t.Errorf("%s = %s was sent", o.Key, o.Value)
		}
	})
}

// Calls that do not fit into one request go into the next, in order.
func TestSharedRequestsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &countingMember{}
		w := &callerGroup{t: t, r: counted(t, s)}
		open, before := gate()
		s.before = before
		w.start(t.Context(), countIn(0, 1, "a"))
		const each = rpc.MaxSubmissions/4 + 1
		for i := range 7 {
			batch := make([]*Call, each)
			for j := range batch {
				batch[j] = countIn(0, 1, fmt.Sprint(i))
				batch[j].Ops[0].Value = nil
			}
			w.start(t.Context(), batch...)
		}
		w.start(t.Context(), countIn(0, 1, "last"))
		open()
		w.wait()
		var keys []string
		for _, request := range s.requests {
			if len(request) > rpc.MaxSubmissions {
				t.Errorf("%d commands in one request", len(request))
			}
			keys = append(keys, slices.Compact(request)...)
		}
		if want := []string{"a", "0", "1", "2", "3", "4", "5", "6", "last"}; !slices.Equal(keys, want) {
			t.Errorf("they went in the order %v", keys)
		}
		if len(s.requests) != 4 {
			t.Errorf("%d requests", len(s.requests))
		}
	})
}

// Callers that are queued when the router closes get an error that says so, and that nothing
// happened.
func TestCloseEndsTheLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &countingMember{}
		w := &callerGroup{t: t, r: counted(t, s)}
		open, before := gate()
		s.before = before
		w.start(t.Context(), countIn(0, 1, "a"))
		left := &callerGroup{t: t, r: w.r}
		for range 3 {
			left.start(t.Context(), countIn(0, 1, "b"))
		}
		if err := w.r.Close(); err != nil {
			t.Error(err)
		}
		open()
		left.wg.Wait()
		for _, c := range left.calls {
			if !errors.Is(c.Err, rpc.ErrRouterClosed) || !errors.Is(c.Err, rpc.ErrUnavailable) || errors.Is(c.Err, rpc.ErrIndeterminate) {
				t.Errorf("who waited: %v", c.Err)
			}
		}
		w.wait()
	})
}

// A returned entry does not point into the response frame, so keeping it does not pin other
// replies.
func TestAnEntryIsItsCallersOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &countingMember{}
		w := &callerGroup{t: t, r: counted(t, s)}
		open, before := gate()
		s.before = before
		for _, key := range []string{"alone", "b", "c"} {
			w.start(t.Context(), countIn(0, 1, key))
		}
		open()
		w.wait()
		expectRequests(t, s, []string{"alone"}, []string{"b", "c"})
		for _, frame := range s.replies {
			clear(frame)
		}
		for _, c := range w.calls[1:] {
			if e := c.Reply.Results[0].Entries[0]; !bytes.Equal(e.Key, c.Ops[0].Key) || string(e.Value) != "v" {
				t.Errorf("the entry of %s has become %q = %q", c.Ops[0].Key, e.Key, e.Value)
			}
		}
	})
}

// A nearby member has one request in flight and a distant one has several, so that a caller does
// not have to wait for another caller's round trip.
func TestOverASlowLink(t *testing.T) {
	const callers, each = 16, 200
	for _, x := range []struct {
		link time.Duration
		most float64 // average duration of a call, in link delays
		in   float64 // minimum calls per request
	}{{time.Millisecond, 1.5, 2}, {20 * time.Millisecond, 1.1, 1}} {
		synctest.Test(t, func(t *testing.T) {
			s := &countingMember{before: func(context.Context, int, []rpc.Submission) { time.Sleep(x.link) }}
			r := counted(t, s)
			var sum atomic.Int64
			var all sync.WaitGroup
			for i := range uint64(callers) {
				pauses := rand.New(rand.NewPCG(1, i))
				all.Go(func() {
					for range each {
						time.Sleep(time.Duration(pauses.Int64N(int64(10 * x.link))))
						began := time.Now()
						r.Do(t.Context(), []*Call{countIn(0, 1, "k")})
						sum.Add(int64(time.Since(began)))
					}
				})
			}
			all.Wait()
			links := float64(sum.Load()) / callers / each / float64(x.link)
			in := callers * each / float64(len(s.requests))
			t.Logf("a link of %v: a call takes %.2f of it on average, a request has %.1f calls", x.link, links, in)
			if links > x.most || in < x.in {
				t.Errorf("want %v at most and %v at least", x.most, x.in)
			}
		})
	}
}
