package rpc

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// A call batch ("party" in exported names) is a set of calls of handlers that one client sends
// together, because they will wait in a per-key queue anyway. It costs one stream request and one
// goroutine on the member, instead of one of each per call. Outcomes are streamed as they become
// ready, so no call waits for another's.
//
// The request is a sequence of length-prefixed calls. Each stream item has a count, the indexes of
// that many calls in the request, and their outcomes, encoded as for Submit.

const (
	// MaxParty limits the calls in a batch.
	MaxParty = 1024
	// maxItemBytes limits the replies in one stream item, not counting the last reply.
	maxItemBytes = 64 << 10
)

// ErrNoLine is the outcome of a batched call that was not added to a per-key queue. The call had no
// effect, and must be resent alone.
var ErrNoLine = errors.New("cluster: there is no line for this call (send it by itself)")

// Usher is a Service that can enqueue batched calls.
type Usher interface {
	// Usher appends a call to the queue of its key, if that queue exists and can accept the call, and
	// reports whether it did. It does not block, and it retains call. If it returns true, answer is
	// called once, on any goroutine, with what Invoke would have returned. answer must not block.
	Usher(ctx context.Context, g control.GroupID, call *Invocation, answer func(Outcome)) bool
}

// indexedOutcome is the outcome of a call, with the call's index in its batch.
type indexedOutcome struct {
	place int
	Outcome
}

// serveCallBatch enqueues the calls of a batch and streams their outcomes.
func (s *Server) serveCallBatch(ctx context.Context, body []byte, send func([]byte) error) error {
	groups, calls, err := parseCallBatch(body)
	if err != nil {
		return Malformed(err)
	}
	usher, takes := s.Service.(Usher)
	ready := make(chan indexedOutcome, len(calls))
	for i := range calls {
		if !takes || !usher.Usher(ctx, groups[i], &calls[i], func(out Outcome) { ready <- indexedOutcome{i, out} }) {
			ready <- indexedOutcome{i, Outcome{Err: ErrNoLine}}
		}
	}
	var item []byte
	places, outs := make([]int, 0, len(calls)), make([]Outcome, 0, len(calls))
	for left := len(calls); left > 0; left -= len(places) {
		places, outs = places[:0], outs[:0]
		for size := 0; len(places) == 0 || len(ready) > 0 && size < maxItemBytes; {
			select {
			case a := <-ready:
				places, outs, size = append(places, a.place), append(outs, a.Outcome), size+len(a.Reply)
			case <-ctx.Done():
				return ToWire(Indeterminate(context.Cause(ctx)))
			}
		}
		item = appendAnswers(item[:0], places, outs)
		if err := send(item); err != nil {
			return ToWire(Indeterminate(err))
		}
	}
	return nil
}

func parseCallBatch(b []byte) (groups []control.GroupID, calls []Invocation, err error) {
	n := 0
	for p := wire.NewParser(b); p.Len() > 0; n++ {
		if p.Bytes(MaxRequestBytes); p.Err() != nil || n == MaxParty {
			return nil, nil, wire.ErrMalformed
		}
	}
	groups, calls = make([]control.GroupID, n), make([]Invocation, n)
	for i, p := 0, wire.NewParser(b); i < n && err == nil; i++ {
		groups[i], calls[i], err = parseInvocation(p.Bytes(MaxRequestBytes))
	}
	return groups, calls, err
}

func appendAnswers(dst []byte, places []int, outs []Outcome) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(places)))
	for _, at := range places {
		dst = binary.AppendUvarint(dst, uint64(at))
	}
	return appendOutcomes(dst, outs)
}
