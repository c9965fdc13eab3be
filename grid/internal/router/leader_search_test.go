package router

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// A slow leader is not disturbed: nothing is cancelled or sent twice, however often the other
// replicas are asked whether they lead.
func TestASlowLeaderIsNotGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &claimingMember{slow: 5 * time.Second, leads: true}
		b := &claimingMember{}
		r := claimants(t, a, b)
		c := &Call{Ops: []space.Op{{Code: space.OpRead, Space: 1, Key: []byte("k")}}}
		r.Do(t.Context(), []*Call{c})
		if c.Err != nil || a.submits.Load() != 1 || b.submits.Load() != 0 {
			t.Errorf("%v; %d and %d sendings", c.Err, a.submits.Load(), b.submits.Load())
		}
		if b.awaited.Load() == 0 {
			t.Error("the other was not asked whether it leads; nothing was tested")
		}
	})
}

// A member that claims to lead but rejects requests is not retried in a tight loop, and a search
// ends with the last request that needs it.
func TestABoastIsNotBelievedForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := &claimingMember{boasts: true}, &claimingMember{boasts: true}
		r := claimants(t, a, b)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		c := &Call{Ops: []space.Op{{Code: space.OpRead, Space: 1, Key: []byte("k")}}}
		r.Do(ctx, []*Call{c})
		if n := a.hellos.Load() + b.hellos.Load(); c.Err == nil || n > 200 {
			t.Errorf("asked %d times in 10 s: %v", n, c.Err)
		}
		r.searches.mu.Lock()
		defer r.searches.mu.Unlock()
		if n := len(r.searches.mu.by); n > 0 {
			t.Errorf("%d searches go on for nobody", n)
		}
	})
}

// claimingMember is a member that leads, or only claims to.
type claimingMember struct {
	rpc.Service
	slow                     time.Duration
	leads, boasts            bool
	hellos, submits, awaited atomic.Int64
}

func (c *claimingMember) Hello(context.Context, control.GroupID) ([]rpc.Greeting, error) {
	c.hellos.Add(1)
	if !c.leads {
		return nil, &rpc.NotLeaderError{Group: 1}
	}
	return []rpc.Greeting{{History: space.History{1}}}, nil
}

func (c *claimingMember) Await(ctx context.Context, _ control.GroupID) error {
	c.awaited.Add(1)
	if c.leads || c.boasts {
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

func (c *claimingMember) Submit(ctx context.Context, _ control.GroupID, subs []rpc.Submission) []rpc.Outcome {
	c.submits.Add(1)
	outs := make([]rpc.Outcome, len(subs))
	select {
	case <-time.After(c.slow):
	case <-ctx.Done():
	}
	for i := range outs {
		reply := space.Reply{Failed: -1}
		outs[i] = rpc.Outcome{Reply: reply.Append(nil), Err: ctx.Err()}
	}
	return outs
}

// pair is a Topology of two members, a and b, and one partition.
type pair struct{ onlyA }

func (pair) State() *control.State {
	return &control.State{
		Table:   []control.GroupID{1},
		Groups:  []control.Group{{ID: 1, Replicas: []control.Replica{{Member: "a"}, {Member: "b"}}}},
		Members: []control.Member{{ID: "a", Peer: "a:1"}, {ID: "b", Peer: "b:1"}},
	}
}

// claimants returns a router to members a and b.
func claimants(t *testing.T, a, b rpc.Service) *Router {
	r := NewRouter(RouterConfig{Topology: pair{}, Dial: serving(t, a, b)})
	t.Cleanup(func() { r.Close() })
	return r
}

// serving returns a dialer that reaches two services at a:1 and b:1.
func serving(t *testing.T, a, b rpc.Service) wire.Dialer {
	network := wire.NewNetwork()
	for name, s := range map[string]rpc.Service{"a": a, "b": b} {
		l, err := network.Listen(name + ":1")
		if err != nil {
			t.Fatal(err)
		}
		mux := wire.NewMux(l, wire.MuxConfig{})
		answers := &rpc.Server{Service: s}
		mux.Handle(wire.PurposeRequests, wire.NewServer(wire.ServerConfig{Handle: answers.Call, MaxFrame: rpc.MaxRequestBytes}).Serve)
		t.Cleanup(func() { mux.Close() })
	}
	return network.Dialer("client")
}
