package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// afar opens a grid of one member and returns a router that reaches it over
// connections only.
func afar(t *testing.T, partitions int) *Router {
	t.Helper()
	net := wire.NewNetwork()
	n := alone(t, NodeConfig{Partitions: partitions, Listen: "a:1", Network: Network{
		Listen: net.Listen, Dial: net.Dialer("a"), Gossip: NewMemNet(1).Transport("a"),
	}})
	topology := NewRemoteTopology(net.Dialer("x"), []string{n.Addr()})
	r := NewRouter(RouterConfig{Topology: topology, Dial: net.Dialer("x")})
	t.Cleanup(func() {
		if err := errors.Join(r.Close(), topology.Close()); err != nil {
			t.Error(err)
		}
	})
	if err := r.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return r
}

// Takes whose answers together are longer than a frame all come back with what
// they took, and each takes once.
func TestAnswersTooLongForAFrameComeInParts(t *testing.T) {
	r := afar(t, 1)
	id := defaultSpace(t, r)
	value := bytes.Repeat([]byte("x"), 900<<10)
	var writes, takes []*Call
	for i := range 30 { // 27 MB: the writes take several requests, the takes several answers
		key := fmt.Append(nil, "k", i)
		writes = append(writes, &Call{Ops: []space.Op{{Code: space.OpWrite, Space: id, Key: key, Value: value}}})
		takes = append(takes, &Call{Ops: []space.Op{{Code: space.OpTake, Flags: space.FlagReturn, Space: id, Key: key}}})
	}
	for _, calls := range [][]*Call{writes, takes} {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		r.Do(ctx, calls)
		cancel()
	}
	for i := range 30 {
		if err := errors.Join(writes[i].Err, writes[i].Reply.Err(), takes[i].Err, takes[i].Reply.Err()); err != nil {
			t.Fatalf("k%d: %v", i, err)
		}
		if es := takes[i].Reply.Results[0].Entries; len(es) != 1 || !bytes.Equal(es[0].Value, value) {
			t.Errorf("k%d was taken without its value", i)
		}
		if _, ok := read(t, r, id, fmt.Sprint("k", i)); ok {
			t.Errorf("k%d was taken and is still there", i)
		}
	}
}

// More calls than one request may carry are sent in several.
func TestManyCallsAreSentInLots(t *testing.T) {
	r := afar(t, 1)
	id := defaultSpace(t, r)
	calls := make([]*Call, rpc.MaxSubmissions+10)
	for i := range calls {
		calls[i] = &Call{Ops: []space.Op{{Code: space.OpWrite, Space: id, Key: fmt.Append(nil, "k", i), Value: []byte("x")}}}
	}
	r.Do(t.Context(), calls)
	for i, c := range calls {
		if c.Err != nil || c.Reply.Err() != nil {
			t.Fatalf("call %d: %v, %v", i, c.Err, c.Reply.Err())
		}
	}
}

// A command or an invocation over its limit is refused at once, by its type, and
// costs those beside it nothing.
func TestTooLargeIsSaidBeforeSending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := afar(t, 1)
		id := defaultSpace(t, r)
		write := func(key string, n int) *Call {
			c := &Call{}
			for range n {
				c.Ops = append(c.Ops, space.Op{Code: space.OpWrite, Space: id, Key: []byte(key), Value: make([]byte, space.MaxValueBytes)})
			}
			return c
		}
		calls := []*Call{write("a", 1), write("b", 25), write("c", 1)}
		start := time.Now()
		r.Do(t.Context(), calls)
		if took := time.Since(start); took > DefaultTimeout/2 {
			t.Errorf("it took %v", took)
		}
		if !errors.Is(calls[1].Err, space.ErrTooLarge) {
			t.Errorf("a command of 25 MB: %v", calls[1].Err)
		}
		if err := errors.Join(calls[0].Err, calls[0].Reply.Err(), calls[2].Err, calls[2].Reply.Err()); err != nil {
			t.Errorf("those beside it: %v", err)
		}
		_, err := r.Invoke(t.Context(), "unit", "handler", 0, []byte("k"), make([]byte, space.MaxValueBytes+1))
		if !errors.Is(err, space.ErrTooLarge) {
			t.Errorf("an invocation with too large a body: %v", err)
		}
		svc, err := r.Member(t.Context(), r.State().Members[0].ID)
		if err != nil {
			t.Fatal(err)
		}
		if out := svc.Submit(t.Context(), 1, []Submission{{Command: make([]byte, rpc.MaxRequestBytes)}})[0]; !errors.Is(out.Err, space.ErrTooLarge) {
			t.Errorf("a request above a frame: %v", out.Err)
		}
	})
}
