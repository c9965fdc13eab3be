package rpc

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/internal/wire"
)

// A party is calls of handlers that one client sends together, because they will stand in line anyway.
// It is one request for a stream and one goroutine on the member, in place of one for each call. The
// answers come as they are ready, so nobody waits for another's.
//
// The request is the calls one after the other, each behind its length. An item is the number of
// some calls, their places in the request, and their outcomes as those of a Submit.

const (
	// MaxParty bounds the calls of a party.
	MaxParty = 1024
	// maxItemBytes bounds the replies of one item, but for the last.
	maxItemBytes = 64 << 10
)

// ErrNoLine is the outcome of a call in a party that was not put into a line. It had no effect, and is
// to be sent by itself.
var ErrNoLine = errors.New("cluster: there is no line for this call (send it by itself)")

// Usher is a Service that takes the calls of parties.
type Usher interface {
	// Usher puts a call into the line behind its key, if there is one and nothing stands in the way, and
	// reports whether it did. It does not block, and keeps call. answer is then called once, by any
	// goroutine, with what Invoke would have returned; it must not block.
	Usher(ctx context.Context, g control.GroupID, call *Invocation, answer func(Outcome)) bool
}

// Party is such a request while it is put together. The zero value is empty.
type Party struct {
	body, call []byte
	calls      int
}

// Add adds a call, of which it keeps nothing.
func (p *Party) Add(g control.GroupID, call *Invocation) {
	p.call = appendInvocation(p.call[:0], g, call)
	if need := len(p.call) + binary.MaxVarintLen32; cap(p.body)-len(p.body) < need {
		p.body = slices.Grow(p.body, need+len(p.body)) // append would grow it by a quarter
	}
	p.body = wire.AppendBytes(p.body, p.call)
	p.calls++
}

// Size returns the bytes of the request.
func (p *Party) Size() int { return len(p.body) }

// Send sends the party to a member, and calls answer with the place and the outcome of each call, at most
// once. It returns when all are answered, or with what holds for the others.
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

// indexedOutcome is the outcome of the call at a place in a party.
type indexedOutcome struct {
	place int
	Outcome
}

// serveCallBatch answers a party.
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

// parseAnswers reads an item, which must be for calls that are not answered yet, and notes that they are.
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
