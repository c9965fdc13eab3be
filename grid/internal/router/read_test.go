package router

import (
	"context"
	"testing"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
)

// staleMember has just started, and its applied state predates the space. It answers linearizable
// reads correctly.
type staleMember struct {
	rpc.Service
	t *testing.T
}

func (staleMember) code(level rpc.Level) space.Code {
	if level == rpc.Local {
		return space.CodeNoSpace
	}
	return space.OK
}

func (m staleMember) Read(_ context.Context, _ control.GroupID, level rpc.Level, gets []rpc.Get) ([]rpc.Found, error) {
	found := make([]rpc.Found, len(gets))
	for i := range found {
		found[i].Code = m.code(level)
	}
	return found, nil
}

func (m staleMember) Match(_ context.Context, _ control.GroupID, level rpc.Level, q rpc.Match) (rpc.Matched, error) {
	return rpc.Matched{Code: m.code(level), Done: len(q.Partitions)}, nil
}

func (m staleMember) Aggregate(_ context.Context, _ control.GroupID, level rpc.Level, q rpc.Aggregate) (rpc.Aggregated, error) {
	part, err := aggregate.New(q.Spec)
	if err != nil {
		m.t.Fatal(err)
	}
	return rpc.Aggregated{Code: m.code(level), Done: len(q.Partitions), Partial: part.Append(nil)}, nil
}

// A local read of an existing space never fails because the member has just started.
func TestLocalReadsOfAMemberThatHasJustStarted(t *testing.T) {
	r := NewRouter(RouterConfig{Topology: onlyA{}, Self: "a", Local: staleMember{t: t}})
	l := &Lookup{Get: rpc.Get{Space: 1, Key: []byte("k")}}
	if r.Read(t.Context(), rpc.Local, []*Lookup{l}); l.Err != nil || l.Found.Code != space.OK {
		t.Errorf("by key: %v, %v", l.Found.Code, l.Err)
	}
	if m, err := r.Match(t.Context(), rpc.Local, rpc.Match{Space: 1, Partitions: []space.PartitionID{0}, Limit: 1}); err != nil || m.Code != space.OK {
		t.Errorf("by a filter: %v, %v", m.Code, err)
	}
	if _, err := r.Aggregate(t.Context(), rpc.Local, rpc.Aggregate{Spec: &aggregate.Spec{Columns: []aggregate.Column{aggregate.Count()}}}); err != nil {
		t.Errorf("a count: %v", err)
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}
