package judge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

const (
	// maxQueued limits the proposals that wait for a round. Further ones are refused as an overload, which callers retry.
	maxQueued = 4096
	// maxCauses limits the causes that are counted, whose names come from clients.
	maxCauses = 4096
)

// ErrNotHost means that another member hosts the sink.
var ErrNotHost error = &rpc.NotLeaderError{Group: hostGroup}

// Sink is a reader's sink, as one member has it.
type Sink interface {
	// CatchUp blocks until the sink has every commit that was visible before the call. It may fail with ErrNotHost.
	CatchUp(ctx context.Context) error
	// WriteFence gives the fence entry a new version.
	WriteFence(ctx context.Context) (Fence, error)
	source.Judge
}

// Host queues the proposals for one reader, and has them decided in rounds. A goroutine runs while any are queued. Its methods
// may be called concurrently.
type Host struct {
	sink   Sink
	log    *slog.Logger
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	rounds sync.WaitGroup

	mu      sync.Mutex
	queue   []*proposal
	running bool
	// outstanding is the approved proposal whose outcome the round waits for, or nil.
	outstanding *proposal
	causes      map[Cause]uint64

	// These belong to the running goroutine. fence is zero if it must be written before the next round.
	fence   Fence
	failing bool
}

// proposal is a request with DoAsk on its way through a round.
type proposal struct {
	*Request
	ctx     context.Context
	replies chan reply   // unbuffered, so that the round knows whether an approval has reached its request
	outcome chan Outcome // capacity 1
	// ticket and round are set with the approval.
	ticket string
	round  *round
}

type reply struct {
	answer
	err error
}

// NewHost returns the host of a sink.
func NewHost(sink Sink, log *slog.Logger) *Host {
	h := &Host{sink: sink, log: log, causes: map[Cause]uint64{}}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	return h
}

// Close ends the round, whose rows are rolled back, and waits for it.
func (h *Host) Close() {
	h.mu.Lock()
	h.cancel()
	h.mu.Unlock()
	h.rounds.Wait()
}

// Causes counts the proposals so far, by why they have waited.
func (h *Host) Causes() map[Cause]uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.causes)
}

// Answer answers a request. It blocks until ctx ends at most.
func (h *Host) Answer(ctx context.Context, q *Request) ([]byte, error) {
	if q.Do == DoEnd {
		return json.Marshal(h.end(ctx, q))
	}
	p := &proposal{Request: q, ctx: ctx, replies: make(chan reply), outcome: make(chan Outcome, 1)}
	if err := h.enqueue(p); err != nil {
		return nil, err
	}
	select {
	case r := <-p.replies:
		if r.err != nil {
			return nil, r.err
		}
		return json.Marshal(&r.answer)
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: the database has not decided in time: %w", rpc.ErrUnavailable, context.Cause(ctx))
	}
}

func (h *Host) enqueue(p *proposal) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.ctx.Err() != nil:
		return ErrNotHost
	case len(h.queue) >= maxQueued:
		return fmt.Errorf("%w: %d transactions wait for the database", rpc.ErrOverloaded, maxQueued)
	}
	if len(p.Writes) > 0 && !p.Again && (len(h.causes) < maxCauses || h.causes[p.Cause] > 0) {
		h.causes[p.Cause]++
	}
	if h.queue = append(h.queue, p); !h.running {
		h.running = true
		h.rounds.Go(h.run)
	}
	return nil
}

// end passes an outcome to the round, and reports whether the database has committed the proposal.
func (h *Host) end(ctx context.Context, q *Request) (stored bool) {
	p := h.takeOutstanding(q.Ticket)
	if p == nil {
		return false
	}
	if p.outcome <- q.Outcome; q.Outcome != Committed {
		return false
	}
	select {
	case <-p.round.done:
		return p.round.committed && !p.Inexact
	case <-ctx.Done():
		return false
	}
}

// takeOutstanding returns the outstanding proposal if it has a ticket, and only once.
func (h *Host) takeOutstanding(ticket string) *proposal {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.outstanding
	if p == nil || p.ticket != ticket {
		return nil
	}
	h.outstanding = nil
	return p
}

// run has rounds until no proposal is left. Those that a round has put off come first in the next.
func (h *Host) run() {
	for left := []*proposal(nil); ; {
		h.mu.Lock()
		all := slices.Concat(left, h.queue)
		taken := min(len(all), maxRoundProposals)
		h.queue, h.running = all[taken:], taken > 0
		h.mu.Unlock()
		if taken == 0 {
			return
		}
		r := &round{Host: h, waiting: all[:taken:taken], done: make(chan struct{})}
		left = r.run()
	}
}

// failure returns the reply to the proposals of a round that has failed. Only the log has the error, which may name hosts and roles.
func (h *Host) failure(err error) reply {
	if errors.Is(err, ErrNotHost) || h.ctx.Err() != nil {
		return reply{err: ErrNotHost}
	}
	if !h.failing {
		h.log.Warn("transactions that wait for the database are refused", "err", err)
	}
	h.failing = true
	return reply{answer: answer{Objection: &source.Objection{Kind: source.Undecided, Reason: "it is away, or its sink is paused, failing or far behind"}}}
}
