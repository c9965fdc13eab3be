package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// The log lacks the claims and delays from before level 22, so the host of a switch collects all from the leaders, and writes them
// with the promotion. It does so between the seal and the last mark. No client changes them then, and one that ends by itself is a change in the log.

const (
	// claimPageBytes is the size of the claims in one answer.
	claimPageBytes = 1 << 20
	// claimReaders is the number of partitions whose claims are read at a time.
	claimReaders = 16
)

var errTooManyClaims = fmt.Errorf("the claims and delayed jobs take more than %d MiB, which is what a switch carries over (repeat it when fewer jobs wait)",
	repo.MaxClaimBytes>>20)

// claimCollector reads the claims of all partitions. Its methods may be called concurrently.
type claimCollector struct {
	*Manager
	request schedule.SiteRequest
	bytes   atomic.Int64
	// answered is the index of the member that has answered last. It probably leads the next partition too.
	answered atomic.Int64
}

// collectClaims returns the claims of each partition of a sealed site, or nil if there are none or the level is too low. It
// retries until ctx ends.
func (a *attempt) collectClaims(ctx context.Context, r seal.Record) ([][]byte, error) {
	state := a.router.State()
	if state.Level < space.LevelSharedTables {
		a.log.Warn("this switch ends all claims and delays, so delayed jobs run early; spacegrid upgrade finish lets later switches keep them")
		return nil, nil
	}
	c := &claimCollector{Manager: a.Manager, request: schedule.SiteRequest{Generation: a.def.Generation, Switch: r.Switch, Step: seal.Stopped}}
	all := make([][]byte, len(state.Table))
	reading, ctx := errgroup.WithContext(ctx)
	reading.SetLimit(claimReaders)
	for p := range all {
		reading.Go(func() (err error) {
			all[p], err = c.partition(ctx, space.PartitionID(p))
			return err
		})
	}
	if err := reading.Wait(); err != nil || c.bytes.Load() == 0 {
		return nil, err
	}
	return all, nil
}

func (c *claimCollector) partition(ctx context.Context, p space.PartitionID) (claims []byte, _ error) {
	for from := (schedule.ClaimCursor{Partition: p}); ; {
		page, err := c.page(ctx, from)
		switch {
		case err != nil && backoff.Pause(ctx, minRetry):
			continue
		case err != nil:
			return nil, fmt.Errorf("the claims of partition %d were not read within %s: %w", p, switchTime, err)
		case c.bytes.Add(int64(len(page.Claims))) > repo.MaxClaimBytes:
			return nil, errTooManyClaims
		}
		if claims, from.After = append(claims, page.Claims...), page.Next; from.After == 0 {
			return claims, nil
		}
	}
}

// page asks one member after the other, until the leader answers.
func (c *claimCollector) page(ctx context.Context, from schedule.ClaimCursor) (schedule.MemberState, error) {
	q := schedule.Request{Do: schedule.DoMember, Site: c.request}
	q.Site.Claims = &from
	request, err := json.Marshal(q)
	if err != nil {
		return schedule.MemberState{}, err
	}
	members, first := c.router.State().Members, int(c.answered.Load())
	var failures []error
	for i := range members {
		at := (first + i) % len(members)
		if members[at].State == cluster.Lost {
			continue
		}
		answer, err := c.askMember(ctx, members[at].ID, request)
		if err == nil {
			c.answered.Store(int64(at))
			return answer, nil
		}
		failures = append(failures, err)
	}
	return schedule.MemberState{}, errors.Join(append(failures, cluster.ErrUnavailable)...)
}

// answerClaims is a member's side of page.
func (m *Manager) answerClaims(ctx context.Context, from *schedule.ClaimCursor) ([]byte, error) {
	claims, next, err := friend.Of[*cluster.Node]().EncodeClaims(ctx, m.Node, from.Partition, from.After, claimPageBytes)
	if err != nil {
		return nil, err
	}
	return json.Marshal(schedule.MemberState{Claims: claims, Next: next})
}
