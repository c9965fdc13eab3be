package rpc

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Party builds the request for a call batch. The zero value is an empty batch.
type Party struct {
	body, call []byte
	calls      int
	received   answerBuffer
}

// answerBuffer is reusable memory for parsing the stream items of one batch.
type answerBuffer struct {
	answered []bool // by index in the request
	answers  []Answer
	outcomes []Outcome
}

// maxPooledPartyBytes limits the request of a Party that is reused.
const maxPooledPartyBytes = 256 << 10

var parties = sync.Pool{New: func() any { return new(Party) }}

// NewParty returns an empty batch from a pool.
func NewParty() *Party { return parties.Get().(*Party) }

// Release returns the batch to the pool. The replies that Send has delivered stay valid.
func (p *Party) Release() {
	if cap(p.body) <= maxPooledPartyBytes {
		p.body, p.calls = p.body[:0], 0
		parties.Put(p)
	}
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

// Send sends the batch to a member, and calls answer at most once for each call. answer must not retain its argument.
// It blocks until all calls are answered, or returns the error that applies to the unanswered ones.
func (p *Party) Send(ctx context.Context, r *Remote, answer func(*Answer)) error {
	s, err := r.conn.Stream(ctx, CallShared, p.body)
	if err != nil {
		return FromWire(err)
	}
	defer func() { _ = s.Close() }() // it never fails
	p.received.answered = append(p.received.answered[:0], make([]bool, p.calls)...)
	for left := p.calls; left > 0; {
		item, err := s.Recv(ctx)
		if err != nil {
			return FromWire(err)
		}
		answers, err := p.received.parse(item)
		if err != nil {
			return Damaged(err)
		}
		for i := range answers {
			answer(&answers[i])
		}
		left -= len(answers)
		clear(answers) // the pool must not keep the replies alive
	}
	return nil
}

// parse parses a stream item and marks its calls as answered. It fails if one is already marked. The result is valid until
// the next call.
func (buf *answerBuffer) parse(b []byte) ([]Answer, error) {
	p := wire.NewParser(b)
	n := parseCount(p, len(buf.answered), 2)
	buf.answers, buf.outcomes = slices.Grow(buf.answers[:0], n), slices.Grow(buf.outcomes[:0], n)
	answers, outs := buf.answers[:n], buf.outcomes[:n]
	for i := range answers {
		at := p.Uvarint()
		if at >= uint64(len(buf.answered)) || buf.answered[at] {
			return nil, wire.ErrMalformed
		}
		answers[i].Place, answers[i].Length, buf.answered[at] = int(at), callroute.Report(p.Byte()), true
	}
	if err := p.Err(); err != nil {
		return nil, err
	}
	err := parseOutcomes(b[len(b)-p.Len():], outs)
	for i := range outs {
		answers[i].Outcome = outs[i]
	}
	clear(outs)
	return answers, err
}
