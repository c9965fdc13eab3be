package hotkey

import (
	"cmp"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// retryFunc takes a call that has had no effect, because it has lost a conflict or met a lock.
type retryFunc func(*queuedCall, retryDecision)

// commit proposes the commands of a batch in order, validates its refusals, and answers its calls or passes them to retry.
// It blocks until the commands are applied, and then calls applied before it answers them. whole reports whether all have
// committed, and beaten whether all calls were retried.
func (sc *Scheduler) commit(l Leader, served []executedCall, applied func(took time.Duration), retry retryFunc) (whole, beaten bool) {
	subs := make([]rpc.Submission, 0, len(served))
	var refused []executedCall
	for i := range served {
		if served[i].refused != nil {
			refused = append(refused, served[i])
		} else {
			subs = append(subs, served[i].sub)
		}
	}

	// The quorum check of the refusals runs beside the raft round of the commands.
	refused, retried := sc.validateRefusals(l, refused, retry)
	if len(refused) > 0 && len(subs) > 0 {
		go sc.answerRefusals(l, refused)
	} else if len(refused) > 0 {
		sc.answerRefusals(l, refused)
	}
	whole, beaten = retried == 0, len(subs)+retried > 0
	if len(subs) == 0 {
		return whole, beaten
	}

	proposed := time.Now()
	outs := l.Submit(sc.ctx, subs)
	applied(time.Since(proposed))
	for i := range served {
		s := &served[i]
		if s.refused != nil {
			continue
		}
		q, out := s.q, outs[0]
		outs = outs[1:]
		sc.traceCommit(q, out)
		sc.publishHeld(q, out)
		v := retryDecision{final: true}
		if out.Err != nil || space.Aborted(out.Reply) {
			v, whole = decideRetry(&out, &s.sub, l.Clock(q.call.Partition, proposed)), false
		}
		switch {
		case v.final:
			beaten = false
			q.finish(out)
		case !q.nextAttempt(v.deduplicated):
			q.finish(rpc.Outcome{Reply: spentReply()})
		case q.reopen():
			retry(q, v)
		}
	}
	return whole, beaten
}

// answerRefusals returns validated refusals, once a quorum has confirmed the leader.
func (sc *Scheduler) answerRefusals(l Leader, refused []executedCall) {
	unsure := l.Confirm(sc.ctx)
	for _, s := range refused {
		err := cmp.Or(unsure, s.refused.err)
		if home := s.refused.reads.home; l.Partition(home.ID()) != home {
			err = l.NotLeader() // the call may have joined the batch after the partition moved away
		}
		s.q.finish(rpc.Outcome{Err: err})
	}
}
