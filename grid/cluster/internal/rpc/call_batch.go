package rpc

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/internal/wire"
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

// Party builds the request for a call batch. The zero value is an empty batch.
type Party struct {
	body, call []byte
	calls      int
}

// Add encodes a call into the batch. It does not retain call.
func (p *Party) Add(g control.GroupID, call *Invocation) {
	p.call = appendInvocation(p.call[:0], g, call)
	if need := len(p.call) + binary.MaxVarintLen32; cap(p.body)-len(p.body) < need {
		p.body = slices.Grow(p.body, need+len(p.body)) // append would grow it by only a quarter
	}
	p.body = wire.AppendBytes(p.body, p.call)
	p.calls++
}

// Size returns the size of the request in bytes.
func (p *Party) Size() int { return len(p.body) }

// Send sends the batch to a member, and calls answer at most once for each call, with its index and
// outcome. It blocks until all calls are answered, or returns the error that applies to the
// unanswered ones.
func (p *Party) Send(ctx context.Context, r *Remote, answer func(int, Outcome)) error {
	s, err := r.conn.Stream(ctx, CallParty, p.body)
	if err != nil {
		return FromWire(err)
	}
	defer func() { _ = s.Close() }() // it never fails
	answered := make([]bool, p.calls)
	for left := p.calls; left > 0; {
		item, err := s.Recv(ctx)
		if err != nil {
			return FromWire(err)
		}
		places, outs, err := parseAnswers(item, answered)
		if err != nil {
			return Damaged(err)
		}
		for i, at := range places {
			answer(at, outs[i])
		}
		left -= len(places)
	}
	return nil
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

// parseAnswers parses a stream item and marks its calls in answered. It fails if one is already
// marked.
func parseAnswers(b []byte, answered []bool) (places []int, outs []Outcome, err error) {
	p := wire.NewParser(b)
	places = make([]int, parseCount(p, len(answered), 1))
	for i := range places {
		at := p.Uvarint()
		if at >= uint64(len(answered)) || answered[at] {
			return nil, nil, wire.ErrMalformed
		}
		places[i], answered[at] = int(at), true
	}
	if err := p.Err(); err != nil {
		return nil, nil, err
	}
	outs = make([]Outcome, len(places))
	return places, outs, parseOutcomes(b[len(b)-p.Len():], outs)
}
