package rpc

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/stack"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// A call batch ("party" in exported names) is a set of calls of handlers that one client sends together. It costs one stream
// request and one goroutine on the member, instead of one of each per call. Outcomes are streamed as they become
// ready, so no call waits for another's.
//
// A request of the kind CallShared is a sequence of calls, each with its timeout in milliseconds and its length. A stream item
// has a count, then for each of that many calls its index in the request and the callroute.Report of its handler, and
// then their outcomes, encoded as for Submit. Clients up to 0.7.0 send CallParty, which has neither timeouts nor lengths.

const (
	// MaxParty limits the calls in a batch.
	MaxParty = 1024
	// maxItemBytes limits the replies in one stream item, not counting the last reply.
	maxItemBytes = 64 << 10
	// maxCallTimeout limits the timeout of a call in a batch.
	maxCallTimeout = 24 * time.Hour
)

// ErrNoLine is the outcome of a call in a CallParty that could not be enqueued. The call had no effect, and its client
// resends it alone.
var ErrNoLine = errors.New("cluster: there is no line for this call (send it by itself)")

// Usher is a Service that can enqueue batched calls.
type Usher interface {
	// Usher appends a call to a lane or to the queue of its key if it can, and
	// reports whether it did. It does not block, and it retains call. If it returns true, answer is
	// called once, on any goroutine, with what Invoke would have returned. answer must not block.
	Usher(ctx context.Context, g control.GroupID, call *Invocation, answer func(Outcome)) bool
	// LengthOf returns the length of the recent runs of a call's handler.
	LengthOf(call *Invocation) callroute.Report
}

// batchedCall is a call in a batch.
type batchedCall struct {
	Invocation
	group control.GroupID
}

// Answer is the outcome of a call in a batch.
type Answer struct {
	Place  int // the call's index
	Length callroute.Report
	Outcome
}

// readyAnswers collects the answers of a batch until they are sent.
type readyAnswers struct {
	wake chan struct{}

	mu   sync.Mutex
	list []Answer // has room for all, so that a part of it can be read while it grows
}

func (r *readyAnswers) add(place int, out Outcome) {
	r.mu.Lock()
	r.list = append(r.list, Answer{Place: place, Outcome: out})
	r.mu.Unlock()
	wake.Signal(r.wake)
}

// after blocks until there are more than sent answers, and returns those for the next stream item. It returns nil if ctx ends.
func (r *readyAnswers) after(ctx context.Context, sent int) []Answer {
	for {
		r.mu.Lock()
		ready := r.list[sent:]
		r.mu.Unlock()
		n := 0
		for size := 0; n < len(ready) && size < maxItemBytes; n++ {
			size += len(ready[n].Reply)
		}
		if n > 0 {
			return ready[:n]
		}
		select {
		case <-r.wake:
		case <-ctx.Done():
			return nil
		}
	}
}

// serveCallBatch starts the calls of a batch and streams their outcomes. shared says that its kind is CallShared.
func (s *Server) serveCallBatch(ctx context.Context, shared bool, body []byte, send func([]byte) error) error {
	calls, err := parseCallBatch(body, shared, time.Now())
	if err != nil {
		return Malformed(err)
	}
	var alone sync.WaitGroup
	defer alone.Wait() // they are all answered by then, or ctx has ended

	usher, takes := s.Service.(Usher)
	ready := &readyAnswers{wake: make(chan struct{}, 1), list: make([]Answer, 0, len(calls))}
	for i := range calls {
		switch c := &calls[i]; {
		case takes && usher.Usher(ctx, c.group, &c.Invocation, func(out Outcome) { ready.add(i, out) }):
		case shared:
			alone.Go(func() { ready.add(i, s.invokeAlone(ctx, c)) })
		default:
			ready.add(i, Outcome{Err: ErrNoLine})
		}
	}

	var item []byte
	for sent := 0; sent < len(calls); {
		answers := ready.after(ctx, sent)
		if answers == nil {
			return ToWire(Indeterminate(context.Cause(ctx)))
		}
		if shared && takes {
			setLengths(answers, calls, usher)
		}
		item = appendAnswers(item[:0], answers, shared)
		if err := send(item); err != nil {
			return ToWire(Indeterminate(err))
		}
		sent += len(answers)
	}
	return nil
}

// invokeAlone runs a call of a batch as if it were a request of its own.
func (s *Server) invokeAlone(ctx context.Context, c *batchedCall) (out Outcome) {
	stack.Reserve()
	ctx, cancel := UntilExpiry(ctx, &c.Invocation)
	defer cancel()
	out.Reply, out.Err = s.Service.Invoke(ctx, c.group, c.Invocation)
	return out
}

func setLengths(answers []Answer, calls []batchedCall, usher Usher) {
	for i := range answers {
		c := &calls[answers[i].Place]
		if i > 0 { // neighbours mostly have one handler
			if before := &calls[answers[i-1].Place]; before.Handler == c.Handler && before.Unit == c.Unit {
				answers[i].Length = answers[i-1].Length
				continue
			}
		}
		answers[i].Length = usher.LengthOf(&c.Invocation)
	}
}

func parseCallBatch(b []byte, shared bool, now time.Time) (calls []batchedCall, err error) {
	n := 0
	for p := wire.NewParser(b); p.Len() > 0; n++ {
		if shared {
			p.Uvarint()
		}
		p.Bytes(MaxRequestBytes)
		if p.Err() != nil || n == MaxParty {
			return nil, wire.ErrMalformed
		}
	}

	calls = make([]batchedCall, n)
	for i, p := 0, wire.NewParser(b); i < n && err == nil; i++ {
		var expiry time.Time
		if shared {
			expiry = now.Add(time.Duration(min(p.Uvarint(), uint64(maxCallTimeout.Milliseconds()))) * time.Millisecond)
		}
		calls[i].group, calls[i].Invocation, err = parseInvocation(p.Bytes(MaxRequestBytes))
		calls[i].expiry = expiry
	}
	return calls, err
}

// answerOverhead is about what an answer takes beside its reply, in bytes.
const answerOverhead = 8

func appendAnswers(dst []byte, answers []Answer, shared bool) []byte {
	size := 0
	for i := range answers {
		size += answerOverhead + len(answers[i].Reply)
	}
	dst = binary.AppendUvarint(slices.Grow(dst, size), uint64(len(answers)))
	outs := make([]Outcome, len(answers))
	for i := range answers {
		outs[i] = answers[i].Outcome
		dst = binary.AppendUvarint(dst, uint64(answers[i].Place))
		if shared {
			dst = append(dst, byte(answers[i].Length))
		}
	}
	return appendOutcomes(dst, outs)
}
