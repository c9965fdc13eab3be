package backups

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// A log object with a MaxLag is a lease for the members that stored it. A copy of their directories has the same cluster, site and
// generation, and cannot tell itself from a restart. Only memory is not copied. So a host whose members hold no lease lets the last
// one run out before it writes, as a promoted site does, and the conditional put decides between two that have waited.

const (
	// leasePoll is the longest pause between two looks at the log during that wait.
	leasePoll = time.Second
	// rivalObjects is the number of looks that must find a new object to show a running writer. Fewer may be late puts of a dead one.
	rivalObjects = 3
	// leaseDriftShare is the part of MaxLag that is waited in addition, for clocks that run at different rates.
	leaseDriftShare = 50
)

// awaitLease blocks until no other copy of this site can be serving, and returns the head after which the attempt may write. Once
// it has seen another one write, it waits until an operator forces it: that one has writes which this one lacks.
func (a *attempt) awaitLease(ctx context.Context, head repo.Head) (repo.Head, error) {
	quietSince, news := time.Now(), 0
	for a.mayBeLeasedElsewhere(&head) && !a.holdsLease(ctx) {
		maxLag := head.Primary.MaxLag
		left := maxLag + maxLag/leaseDriftShare - time.Since(quietSince)
		trouble := fmt.Errorf("it waits for --max-lag (%s), in case a copy of site %s is serving", maxLag, a.def.Site)
		if news >= rivalObjects {
			left, trouble = leasePoll, fmt.Errorf("another copy of site %s has been writing this backup "+
				"(stop this one; if that one is gone for good, spacegrid site resume --force serves without its writes)", a.def.Site)
		}
		if left <= 0 {
			break
		}
		a.noteWaiting(trouble)
		if !backoff.Pause(ctx, min(left, leasePoll, maxLag/schedule.MarksPerMaxLag)) {
			return head, ctx.Err()
		}
		next, err := a.repository.Head(ctx)
		if err != nil || next.Number <= head.Number {
			continue // a stale head fails the put
		}
		if err := a.checkOwner(a.repository, &next, &a.def, a.def.TakenFrom); err != nil {
			return head, err
		}
		head, quietSince, news = next, time.Now(), news+1
	}
	return head, nil
}

// mayBeLeasedElsewhere reports whether a head gives a lease, and is not of this run. A promotion gives none. Below the level, members
// may not say whether they hold one.
func (a *attempt) mayBeLeasedElsewhere(head *repo.Head) bool {
	p := &head.Primary
	return a.def.MaxLag > 0 && p.MaxLag > 0 && head.Term != a.term && head.Number != p.Promotion.Fork.Head &&
		a.router.State().Level >= space.LevelSharedTables
}

// holdsLease reports whether a member may serve, by its lease or by force. No copy can have written since that lease began, so the
// head that was read before is this cluster's own.
func (a *attempt) holdsLease(ctx context.Context) bool {
	if s := a.gate.State(); s != nil && s.Leased() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, min(askTime, a.def.MaxLag/schedule.MarksPerMaxLag))
	defer cancel()
	var held atomic.Bool
	// A member that does not answer counts as one without a lease.
	_ = a.askMembers(ctx, &schedule.SiteRequest{Generation: a.def.Generation}, func(s schedule.MemberState) {
		if s.Leased {
			held.Store(true)
			cancel()
		}
	})
	return held.Load()
}

// noteWaiting shows a reason in the backup's status, and logs it once.
func (a *attempt) noteWaiting(reason error) {
	var known bool
	a.update(func(p *progress) { known, p.trouble = p.trouble != nil && p.trouble.Error() == reason.Error(), reason })
	if !known {
		a.log.Warn("this site does not serve yet", "reason", reason)
	}
}
