package rpc

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Party builds the request for a call batch. The zero value is an empty batch.
type Party struct {
	body, call []byte
	calls      int
}

// Add encodes a call into the batch, with the time for which its caller will wait. It does not retain call.
func (p *Party) Add(g control.GroupID, call *Invocation, timeout time.Duration) {
	p.call = appendInvocation(p.call[:0], g, call)
	if need := len(p.call) + 2*binary.MaxVarintLen32; cap(p.body)-len(p.body) < need {
		p.body = slices.Grow(p.body, need+len(p.body)) // append would grow it by only a quarter
	}
	// It is rounded up, so that the caller's own deadline comes first.
	p.body = binary.AppendUvarint(p.body, uint64(min(max(timeout, 0), maxCallTimeout).Milliseconds()+1))
	p.body = wire.AppendBytes(p.body, p.call)
	p.calls++
}

// Size returns the size of the request in bytes.
func (p *Party) Size() int { return len(p.body) }

// Send sends the batch to a member, and calls answer at most once for each call. It blocks until all calls are
// answered, or returns the error that applies to the unanswered ones.
func (p *Party) Send(ctx context.Context, r *Remote, answer func(*Answer)) error {
	s, err := r.conn.Stream(ctx, CallShared, p.body)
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
		answers, err := parseAnswers(item, answered)
		if err != nil {
			return Damaged(err)
		}
		for i := range answers {
			answer(&answers[i])
		}
		left -= len(answers)
	}
	return nil
}

// parseAnswers parses a stream item and marks its calls in answered. It fails if one is already
// marked.
func parseAnswers(b []byte, answered []bool) ([]Answer, error) {
	p := wire.NewParser(b)
	answers := make([]Answer, parseCount(p, len(answered), 2))
	for i := range answers {
		at := p.Uvarint()
		if at >= uint64(len(answered)) || answered[at] {
			return nil, wire.ErrMalformed
		}
		answers[i].Place, answers[i].Length, answered[at] = int(at), callroute.Report(p.Byte()), true
	}
	if err := p.Err(); err != nil {
		return nil, err
	}

	outs := make([]Outcome, len(answers))
	err := parseOutcomes(b[len(b)-p.Len():], outs)
	for i := range outs {
		answers[i].Outcome = outs[i]
	}
	return answers, err
}
