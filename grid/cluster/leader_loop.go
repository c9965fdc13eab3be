package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/capacity"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// leaderLoop does the periodic work of a group's leader during one term. Only the replica's leader
// goroutine uses it (see groupReplica.run), so it needs no lock. The exception is exchange.waits.
type leaderLoop struct {
	*group.Group
	l        *leadership
	cfg      *NodeConfig
	ext      *extensions
	security *memberSecurity
	member   leaderMember
	replica  leaderReplica
	archiver *capacity.Archiver
	evictor  *capacity.Evictor
	verifier *replicaVerifier

	// wallStarted is when the term began, by the wall clock as syncWallClock has last seen it.
	wallStarted int64

	rounds   uint64 // rounds begun in this term
	exchange replicaExchange
	defined  defineProgress
	reviewed rightsReview
	trim     changelogTrimmer
	offered  time.Time // the last attempt to transfer leadership to the preferred replica
	missed   time.Time // the last round in which that replica's member was absent or leaving
	yielded  time.Time // the last attempt to transfer it because this member is deploying
	extra    struct {  // a replica that is in the raft group but not in the table
		id    replica.ServerID
		since time.Time
	}
}

// leaderMember is what a leaderLoop needs from its member.
type leaderMember interface {
	Decide(ctx context.Context, c Command) (Reply, error)
	DecideOrFail(ctx context.Context, c Command) error
	Agree(ctx context.Context) error
	SeemsAlive(m MemberID) bool
	logShare() int64
}

// leaderReplica is the work that a leaderLoop leaves to its groupReplica, which owns the state for it.
type leaderReplica interface {
	regroup(ctx context.Context, l *leadership) error
	parkAbsent(ctx context.Context, l *leadership) error
	feedSinks(l *leadership)
	updateBackpressure(t *changelogTrimmer)
	weights(ctx context.Context, l *leadership) map[space.PartitionID]control.Weight
	askCapacity(ctx context.Context, m MemberID, need capacityRequest) (refusal string, err error)
	askSurvey(ctx context.Context, m MemberID) (memberSurvey, error)
}

// newLeaderLoop returns the loop for a new term.
func (h *groupReplica) newLeaderLoop(l *leadership) *leaderLoop {
	lp := &leaderLoop{
		Group: &h.Group, l: l, cfg: &h.n.cfg, ext: &h.n.ext, security: &h.n.security, member: h.n, replica: h,
		archiver: h.archiver, evictor: &h.n.capacity.Evictor, verifier: &h.verifier,
	}
	lp.exchange.loop = lp
	return lp
}

func (h *groupReplica) weights(ctx context.Context, l *leadership) map[space.PartitionID]control.Weight {
	return l.loadMeter.weigh(ctx, h)
}

func (h *groupReplica) askCapacity(ctx context.Context, m MemberID, need capacityRequest) (refusal string, err error) {
	return membership.Ask[string](ctx, h.n.Member, m, rpc.CallRoom, need)
}

func (h *groupReplica) askSurvey(ctx context.Context, m MemberID) (memberSurvey, error) {
	return membership.Ask[memberSurvey](ctx, h.n.Member, m, rpc.CallSurvey, nil)
}

// round runs each of the leader's periodic tasks once. A task that fails is retried in the next
// round.
func (lp *leaderLoop) round(ctx context.Context) {
	lp.rounds++
	for _, duty := range []struct {
		what string
		do   func(context.Context) error
	}{
		{"step down", lp.stepDown},
		{"partitions", lp.regroup}, {"definitions", lp.define}, {"expiry", lp.expire}, {"time of day", lp.syncWallClock}, {"rights", lp.reviewWaiters},
		{"waiters", lp.parkAbsent}, {"trim", lp.trimLogs}, {"memory", lp.evict}, {"members", lp.align}, {"refill", lp.refill},
	} {
		if err := duty.do(ctx); err != nil && lp.Leadership() == lp.l.Leadership && lp.Ctx.Err() == nil {
			lp.Log.Debug("a duty of the leader is put off", "duty", duty.what, "err", err)
		}
	}
}

// expire ticks the partitions that need it. A tick removes expired entries and deduplication records,
// and advances index builds.
func (lp *leaderLoop) expire(ctx context.Context) error {
	var due []group.SystemCommand
	err := lp.Raft.Inspect(ctx, func() {
		lp.FSM.RefreshDeadlines()
		for id, p := range lp.FSM.All() {
			d := p.NextDeadline()
			leased := d != space.Never
			if p.Building() || leased && d <= lp.l.Now(id) || lp.rounds%clockEvery == 0 && (leased || p.Status().Answers > 0) {
				due = append(due, group.SystemCommand{Partition: id, Command: space.TickCommand()})
			}
		}
	})
	if err != nil {
		return err
	}
	return lp.l.ProposeSystem(ctx, due)
}

// regroup picks up partitions that have come or gone, and drops what was cached about the previous set.
func (lp *leaderLoop) regroup(ctx context.Context) error {
	before := lp.l.partitions
	err := lp.replica.regroup(ctx, lp.l)
	if lp.l.partitions != before {
		lp.defined = defineProgress{}
		lp.archiver.Regrouped()
	}
	return err
}

func (lp *leaderLoop) parkAbsent(ctx context.Context) error { return lp.replica.parkAbsent(ctx, lp.l) }

func (lp *leaderLoop) evict(ctx context.Context) error {
	lp.evictor.Check()
	return lp.archiver.Evict(ctx, lp.l.Leadership)
}

func (lp *leaderLoop) refill(ctx context.Context) error {
	return lp.archiver.Refill(ctx, lp.l.Leadership, lp.rounds)
}
