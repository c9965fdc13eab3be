package capacity

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

const (
	// A member reclaims space at most every reclaimEvery, and then rests reclaimRest times as long as that took.
	reclaimEvery = time.Second
	reclaimRest  = 2
	// ballastFrom is the free space above the reserve below which a member allocates its ballast. A disk with more is
	// far from full, and short-lived members on it are spared the file.
	ballastFrom = 4 << 30
)

// ReclaimableStore is a Store on a disk that can fill up.
type ReclaimableStore interface {
	// Reclaim gives the space of deleted entries back to the file system.
	Reclaim(ctx context.Context) error
	// AllocateBallast sets disk space aside for the next start.
	AllocateBallast() error
}

// spaceReclaimer frees what deleted entries still occupy while the member is short of room. Snapshots, logs and the
// store's tables let go of them only as further writes arrive, and those are being refused.
type spaceReclaimer struct {
	n   *Manager
	due chan struct{} // capacity 1

	ballast bool // it has been allocated; belongs to the pressureMonitor

	cause  reclaimCause // at the previous round
	rounds int          // that are left for that cause
}

// reclaimCause is a reason to reclaim space when it changes.
type reclaimCause struct {
	changes      space.Seq // the sum of the partitions' last changes
	memory, disk budget.Level
}

// keepBallast allocates the ballast once, when the disk begins to fill but has room for it.
func (r *spaceReclaimer) keepBallast(disk budget.Disk) {
	store := r.n.cfg.Reclaimer
	spare := disk.Free - disk.Mark()
	if store == nil || r.ballast || spare > ballastFrom || spare < r.n.cfg.Sizes.Ballast+disk.Reserve/2 {
		return
	}
	r.ballast = true
	if err := store.AllocateBallast(); err != nil {
		r.n.Log.Warn("there is no ballast: if the disk fills up, free some space before the next start", "err", err)
	}
}

func (r *spaceReclaimer) run() {
	n := r.n
	for {
		select {
		case <-r.due:
		case <-n.Ctx.Done():
			return
		}
		began := time.Now()
		if err := r.round(); err != nil && n.Ctx.Err() == nil {
			r.rounds++
			n.Log.Warn("the space of deleted entries is not reclaimed yet", "err", err)
		}
		n.Sleep(max(reclaimEvery, reclaimRest*time.Since(began)), nil, nil)
	}
}

// round reclaims space, unless nothing has changed since the rounds before it.
func (r *spaceReclaimer) round() (err error) {
	n, limits := r.n, r.n.cfg.Monitor.Limits.Read()
	logs := n.node.Changelogs()
	var changes space.Seq
	for _, log := range logs {
		changes += log.Last()
	}
	if now := (reclaimCause{changes, limits.Memory, limits.Disk}); now != r.cause {
		r.cause, r.rounds = now, replica.DefaultSnapshotsKept // each round replaces one
	}
	if r.rounds == 0 {
		return nil
	}
	full := limits.Disk >= budget.Full
	r.rounds--
	for h := range n.cfg.Groups {
		// A snapshot in memory keeps the entries that were removed after it.
		if h.DurableLog && full || !h.DurableLog && limits.Memory >= budget.Full {
			err = errors.Join(err, n.renewSnapshot(h, limits.Disk))
		}
	}
	if limits.Disk >= budget.High {
		err = errors.Join(err, n.Logs.Reclaim(n.Ctx))
	}
	if store := n.cfg.Reclaimer; store != nil && full {
		err = errors.Join(err, store.Reclaim(n.Ctx))
	}
	return err
}

// renewSnapshot takes a snapshot, unless the replica has no state yet or the disk has no room for it. On a critical
// disk it first gives up the older snapshots.
func (n *Manager) renewSnapshot(h *group.Group, disk budget.Level) error {
	if len(h.FSM.All()) == 0 || h.Quarantined.Load() {
		return nil
	}
	if disk == budget.Critical {
		if err := h.Raft.DropOlderSnapshots(); err != nil {
			return err
		}
	}
	if h.DurableLog {
		var bytes int64
		if err := h.Raft.Inspect(h.Ctx, func() { bytes = h.FSM.Bytes() }); err != nil {
			return err
		}
		if free, _ := n.cfg.Room(); int64(free) < bytes+n.cfg.Sizes.StoreReserve {
			return nil
		}
	}
	return h.Raft.Snapshot(h.Ctx)
}
