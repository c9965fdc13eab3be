package router

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// outcomes is a Service that answers Submit by a script.
type outcomes struct {
	rpc.Service
	script [][]rpc.Outcome
}

func (s *outcomes) Submit(context.Context, control.GroupID, []rpc.Submission) []rpc.Outcome {
	outs := s.script[0]
	s.script = s.script[1:]
	return outs
}

// A rejection says nothing about an earlier attempt that may have arrived, so the outcome is
// unknown. The same holds for a reply that does not fit into a frame even alone.
func TestARefusalAfterALostAnswerIsUnknown(t *testing.T) {
	r := NewRouter(RouterConfig{})
	refused := &space.Error{Code: space.CodeInvalid}
	for name, script := range map[string][][]rpc.Outcome{
		"refused": {{{Err: rpc.ErrIndeterminate}}, {{Err: refused}}},
		"cut":     {{{Err: rpc.ErrCut}}},
	} {
		c := &Call{}
		s := &outcomes{script: script}
		for range script {
			if _, err := r.attempt(t.Context(), 1, s, []*Call{c}); err != nil && len(s.script) == 0 {
				t.Errorf("%s: to be sent again: %v", name, err)
			}
		}
		if !errors.Is(c.Err, rpc.ErrIndeterminate) {
			t.Errorf("%s: %v", name, c.Err)
		}
	}
}

// onlyA is a Topology of one member, a, and one partition.
type onlyA struct{}

func (onlyA) State() *control.State {
	return &control.State{Table: []control.GroupID{1}, Groups: []control.Group{{ID: 1, Replicas: []control.Replica{{Member: "a"}}}}}
}

func (onlyA) Refresh(context.Context) error { return nil }

func (onlyA) Agree(context.Context) error { return nil }

// smallFrameMember is a leader whose response has room for a few outcomes. It cuts all outcomes of
// a larger request.
type smallFrameMember struct {
	rpc.Service
	room    int
	batches []int // how many commands each Submit had
}

func (s *smallFrameMember) Hello(context.Context, control.GroupID) ([]rpc.Greeting, error) {
	return []rpc.Greeting{{History: space.History{1}}}, nil
}

func (s *smallFrameMember) Submit(_ context.Context, _ control.GroupID, subs []rpc.Submission) []rpc.Outcome {
	s.batches = append(s.batches, len(subs))
	outs := make([]rpc.Outcome, len(subs))
	for i := range outs {
		if outs[i].Err = rpc.ErrCut; len(subs) <= s.room {
			reply := space.Reply{Failed: -1}
			outs[i] = rpc.Outcome{Reply: reply.Append(nil)}
		}
	}
	return outs
}

// After a cut response, a smaller batch is sent without backoff. A reply that does not fit into a
// frame even alone makes the outcome unknown.
func TestLotsShrinkUntilTheAnswerFits(t *testing.T) {
	for room, want := range map[int]error{3: nil, 1: nil, 0: rpc.ErrIndeterminate} {
		synctest.Test(t, func(t *testing.T) {
			s := &smallFrameMember{room: room}
			r := NewRouter(RouterConfig{Topology: onlyA{}, Self: "a", Local: s})
			calls := make([]*Call, 16)
			for i := range calls {
				calls[i] = &Call{Ops: []space.Op{{Code: space.OpRead, Space: 1, Key: []byte("k")}}}
			}
			start := time.Now()
			r.Do(t.Context(), calls)
			for i, c := range calls {
				if !errors.Is(c.Err, want) {
					t.Errorf("room for %d: call %d: %v", room, i, c.Err)
				}
			}
			if took := time.Since(start); took != 0 || len(s.batches) > 2*len(calls) {
				t.Errorf("room for %d: it took %v and lots of %v", room, took, s.batches)
			}
			if err := r.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}
