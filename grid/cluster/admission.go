package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// Admission control at the member port. A request that another member passes on has been admitted where it came in.
// Calls of handlers are the exception: their work is done by the member that runs them, so its gate admits them too.

const (
	// embeddedClient is the client of the calls that application code in a member's process makes.
	embeddedClient = "(embedded)"
	// largeRequestBytes is the size from which a request's commands are long work for a group's log. A group accepts
	// maxLargeRequests of them at once, so that small commands wait for no more, and go into the log between them.
	largeRequestBytes = 128 << 10
	maxLargeRequests  = 1
	largeRequestLease = time.Second
	// A search is long work from the start if it scans or asks for more than longSearchLimit entries, and otherwise once
	// it has taken longSearchTime.
	longSearchLimit = 256
	longSearchTime  = 2 * time.Millisecond
)

// portClient is who is connected to the member port.
type portClient struct {
	name string
	// user says that it has logged in to a secured grid, so it is no member, whatever it claims.
	user bool
}

type portClientKey struct{}

func withPortClient(ctx context.Context, c *portClient) context.Context {
	return context.WithValue(ctx, portClientKey{}, c)
}

// clientOf returns the client of a request, and whether another member has passed the request on.
func clientOf(ctx context.Context) (name string, relayed bool) {
	c, ok := ctx.Value(portClientKey{}).(*portClient)
	if !ok {
		return embeddedClient, false
	}
	return c.name, !c.user && wire.Relayed(ctx)
}

// admitted is a request that has passed the gate. The zero value is one that is exempt.
type admitted struct {
	gate   *admission.Gate
	ticket admission.Ticket
	began  time.Time
}

// enter passes the gate. describe completes the request if it cannot begin at once, and returns false if it is exempt.
func enter(ctx context.Context, gate *admission.Gate, r admission.Request, describe func(*admission.Request) bool) (admitted, error) {
	ticket, ok := gate.TryEnter(r.Commands)
	if !ok {
		r := r // keeps the parameter on the stack
		if r.Client, r.Relayed = clientOf(ctx); describe != nil && !describe(&r) {
			return admitted{}, nil
		}
		var err error
		if ticket, err = gate.Enter(ctx, &r); err != nil {
			return admitted{}, rpc.Shed(err)
		}
	}
	return admitted{gate, ticket, time.Now()}, nil
}

// abandoned reports whether the caller has given up on the request after waiting for it.
func (a *admitted) abandoned(ctx context.Context) bool {
	return a.gate != nil && ctx.Err() != nil && time.Since(a.began) >= admission.MinPatience
}

// leave releases the request's slots.
func (a *admitted) leave(ctx context.Context) {
	if a.ticket.Release(); a.abandoned(ctx) {
		a.gate.GaveUp(time.Now())
	}
}

// enterCall admits a call of a handler, unless it is part of a request that this member has admitted.
func enterCall(ctx context.Context, gate *admission.Gate, call *Invocation, noWait bool) (admitted, error) {
	if !hosting.Embedded(ctx) {
		return admitted{}, nil
	}
	// A refusal would not tell the caller what became of an earlier attempt.
	patient := call.Repeat || !admission.MayShed(ctx)
	return enter(ctx, gate, admission.Request{Class: admission.Call, Bytes: len(call.Body), Patient: patient, NoWait: noWait}, nil)
}

// admittedService passes the requests of clients through a gate.
type admittedService struct {
	Service
	gate *admission.Gate
}

func (s *admittedService) enter(ctx context.Context, r admission.Request, describe func(*admission.Request) bool) (admitted, error) {
	if _, relayed := clientOf(ctx); relayed {
		return admitted{}, nil
	}
	return enter(ctx, s.gate, r, describe)
}

// Submit admits all commands or none.
func (s *admittedService) Submit(ctx context.Context, g GroupID, subs []Submission) []Outcome {
	describe := func(r *admission.Request) bool { return describeCommands(r, subs) }
	a, err := s.enter(ctx, admission.Request{Class: admission.Write, Commands: len(subs)}, describe)
	if err != nil {
		outs := make([]Outcome, len(subs))
		for i := range outs {
			outs[i].Err = err
		}
		return outs
	}
	outs := s.Service.Submit(ctx, g, subs)
	if a.abandoned(ctx) && !describe(&admission.Request{}) {
		a.gate = nil // to end a long poll is not to give up
	}
	a.leave(ctx)
	return outs
}

// describeCommands fills in the request for commands. It returns false if they are exempt, because they all wait for
// entries or end work that others wait for. A batch in which only some do is patient, and so is a commit.
func describeCommands(r *admission.Request, subs []Submission) bool {
	var c space.Command
	exempt := 0
	r.Commands = 0
	for i := range subs {
		if r.Bytes += len(subs[i].Command); space.DecodeCommand(&c, subs[i].Command) != nil || len(c.Ops) == 0 {
			continue
		}
		r.Commands += len(c.Ops)
		switch first := &c.Ops[0]; first.Code {
		case space.OpAck, space.OpNack, space.OpExtend, space.OpRenew, space.OpCancel, space.OpDecide, space.OpFinish, space.OpLock:
			exempt++
		case space.OpPrepare:
			r.Patient = true
		default:
			if first.Wait > 0 {
				exempt++
			}
		}
	}
	r.Patient = r.Patient || exempt > 0
	return exempt < len(subs)
}

// Read implements Service.
func (s *admittedService) Read(ctx context.Context, g GroupID, level Level, gets []Get) ([]Found, error) {
	a, err := s.enter(ctx, admission.Request{Commands: len(gets)}, nil)
	if err != nil {
		return nil, err
	}
	defer a.leave(ctx)
	return s.Service.Read(ctx, g, level, gets)
}

// Match implements Service.
func (s *admittedService) Match(ctx context.Context, g GroupID, level Level, q Match) (Matched, error) {
	a, err := s.enter(ctx, admission.Request{}, nil)
	if err != nil {
		return Matched{}, err
	}
	defer a.leave(ctx)
	return s.Service.Match(ctx, g, level, q)
}

// Browse implements Service.
func (s *admittedService) Browse(ctx context.Context, g GroupID, level Level, q Browse) (Browsed, error) {
	a, err := s.enter(ctx, admission.Request{}, nil)
	if err != nil {
		return Browsed{}, err
	}
	defer a.leave(ctx)
	return s.Service.Browse(ctx, g, level, q)
}

// Aggregate implements Service.
func (s *admittedService) Aggregate(ctx context.Context, g GroupID, level Level, q Aggregate) (Aggregated, error) {
	a, err := s.enter(ctx, admission.Request{}, nil)
	if err != nil {
		return Aggregated{}, err
	}
	defer a.leave(ctx)
	return s.Service.Aggregate(ctx, g, level, q)
}

// beginLong waits for a time slice of long work.
func beginLong(ctx context.Context, long *admission.LongWork, slice *admission.Slice) error {
	if err := long.Begin(ctx, slice); err != nil {
		return errors.Join(ErrUnavailable, err)
	}
	return nil
}

// searchPacer time-slices one search over its partitions, once it has turned out to be long work.
type searchPacer struct {
	long     *admission.LongWork
	longFrom time.Time
	slice    admission.Slice
}

func newSearchPacer(gate *admission.Gate, q *Match) searchPacer {
	p := searchPacer{long: gate.LongWork(), longFrom: time.Now()}
	if !q.AllowScan && (q.Limit <= longSearchLimit || len(q.Template)+len(q.Predicate) > 0) {
		p.longFrom = p.longFrom.Add(longSearchTime)
	}
	return p
}

// step is called before each partition.
func (p *searchPacer) step(ctx context.Context) error {
	if time.Now().Before(p.longFrom) {
		return nil
	}
	return beginLong(ctx, p.long, &p.slice)
}
