package rpc

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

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
