package judge

import (
	"context"
	"crypto/rand"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

const (
	// catchUpPatience is how long a round waits for the sink, which otherwise counts as away.
	catchUpPatience = 5 * time.Second
	// commitPatience is how long a round waits for the outcome of an approved transaction. It is well below the time after which
	// the sink ends a session that seems to have stalled.
	commitPatience = time.Second
	// A round ends after maxRoundProposals or maxRoundTime, since its callers and the sink's batches wait for that.
	maxRoundProposals = 64
	maxRoundTime      = 100 * time.Millisecond
	// roundTimeout ends a round whose database does not answer.
	roundTimeout = 30 * time.Second
)

// round is one transaction of the database. It takes only proposals that were queued before it began, because the sink
// must have the changes that they have read.
type round struct {
	*Host
	// waiting have not been tried, and postponed must be tried in another round.
	waiting, postponed []*proposal

	done      chan struct{}
	committed bool // valid once done is closed
}

// run returns the proposals for the next round.
func (r *round) run() []*proposal {
	defer close(r.done)
	ctx, cancel := context.WithTimeout(r.ctx, roundTimeout)
	defer cancel()
	err := r.prepare(ctx)
	if err == nil && len(r.waiting) > 0 {
		err = r.sink.Judge(ctx, r.tryAll)
	}
	left := slices.Concat(r.postponed, r.waiting)
	if r.committed = err == nil; r.committed {
		r.failing = false
		return left
	}
	r.fence = Fence{}
	failure := r.failure(err)
	for _, p := range left {
		p.send(failure)
	}
	return nil
}

// prepare keeps earlier approvals from committing, waits for the sink, and answers the requests that ask only for that.
func (r *round) prepare(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpPatience)
	defer cancel()
	if r.fence.Version == 0 {
		r.fence, err = r.sink.WriteFence(ctx)
	}
	if err == nil {
		err = r.sink.CatchUp(ctx)
	}
	if err != nil {
		return err
	}
	r.waiting = slices.DeleteFunc(r.waiting, func(p *proposal) bool {
		if len(p.Writes) == 0 {
			p.send(reply{})
		}
		return len(p.Writes) == 0 || p.ctx.Err() != nil
	})
	return nil
}

func (r *round) tryAll(s source.JudgeSession) error {
	fence := r.fence
	for began, goesOn := time.Now(), true; goesOn && len(r.waiting) > 0; goesOn = goesOn && time.Since(began) < maxRoundTime {
		p := r.waiting[0]
		objection, err := s.Try(&p.Proposal)
		if err != nil {
			return err
		}
		switch r.waiting = r.waiting[1:]; {
		case objection == nil:
			if goesOn, err = r.settle(s, p, r.approve(p, fence)); err != nil {
				return err
			}
		case objection.Kind == source.NotFirst:
			r.postponed = append(r.postponed, p)
		default:
			p.send(reply{answer: answer{Objection: objection}})
		}
	}
	return nil
}

// approve lets a transaction commit, and waits for its outcome.
func (r *round) approve(p *proposal, fence Fence) Outcome {
	r.mu.Lock()
	p.ticket, p.round, r.outstanding = rand.Text(), r, p
	r.mu.Unlock()
	outcome := Aborted
	if p.send(reply{answer: answer{Ticket: p.ticket, Fence: fence}}) {
		select {
		case outcome = <-p.outcome:
			return outcome
		case <-time.After(commitPatience):
		case <-r.ctx.Done():
		}
		outcome = Unknown
	}
	if r.takeOutstanding(p.ticket) == nil { // the outcome has just come
		return <-p.outcome
	}
	return outcome
}

// settle keeps or undoes the rows of an approved proposal. The round cannot go on if the grid may have what the database lacks.
func (r *round) settle(s source.JudgeSession, p *proposal, outcome Outcome) (goesOn bool, _ error) {
	if outcome == Committed && !p.Inexact {
		return true, s.Keep()
	}
	if outcome != Committed { // it may yet commit, or may have met the fence of another host
		r.fence = Fence{}
	}
	return outcome == Aborted, s.Undo()
}

// send reports whether the request has got a reply, and has not ended before.
func (p *proposal) send(r reply) bool {
	select {
	case p.replies <- r:
		return true
	case <-p.ctx.Done():
		return false
	}
}
