package capacity

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/growth"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// The memory limit of a space is for all its partitions together: one list may take nearly all of it. A leader compares
// the partitions on its member with their part of the limit. That is exact where every member holds every partition.

// spaceUse is the memory that a space with a limit takes on a member, in bytes.
type spaceUse struct {
	resident int64
	limit    int64 // the part of the space's limit for the member's partitions
	uneven   bool  // some partition is above archiveHold of an equal share
}

func (u spaceUse) above(percent int64) bool { return u.resident > u.limit*percent/100 }

// crowdedSpace is what the leader's last round has found out about a space that is near its limit, or uneven.
type crowdedSpace struct {
	full bool // it is above archiveHold with entries that can never be evicted, so waiting is pointless
}

// useOf measures a space that has a memory limit.
func (n *Manager) useOf(id space.ID, limit int64) (u spaceUse) {
	share := limit / int64(max(len(n.Cluster.State().Table), 1))
	for h := range n.cfg.Groups {
		for _, p := range h.FSM.All() {
			resident := p.Resident(id)
			u.resident, u.limit, u.uneven = u.resident+resident, u.limit+share, u.uneven || resident > share*archiveHold/100
		}
	}
	return u
}

// pinnedTime is how long pinnedEverywhere waits for groups that are busy, for example with a snapshot.
const pinnedTime = 100 * time.Millisecond

// pinnedEverywhere reports whether no group on this member has an entry of a space that can be evicted.
// It is false if some group does not tell within pinnedTime.
func (n *Manager) pinnedEverywhere(ctx context.Context, id space.ID) bool {
	ctx, cancel := context.WithTimeout(ctx, pinnedTime)
	defer cancel()
	for h := range n.cfg.Groups {
		if pinned, err := allPinned(ctx, h, id); err != nil || !pinned {
			return false
		}
	}
	return true
}

// crowdedSpace returns what the last round has found, if the space is crowded.
func (a *Archiver) crowdedSpace(id space.ID) (c crowdedSpace, crowded bool) {
	if all := a.crowded.Load(); all != nil {
		c, crowded = (*all)[id]
	}
	return c, crowded
}

// Admit blocks until the spaces that a command grows are below archiveHold. It fails with space.CodeFull at until
// or when ctx ends, and at once if eviction cannot help.
func (a *Archiver) Admit(ctx context.Context, home space.PartitionID, c *space.Command, until time.Time) error {
	var checked []space.ID
	for partition, part := range group.PartsOf(home, c) {
		p := a.FSM.Partition(partition)
		if p == nil || !p.Archives() {
			continue
		}
		for i := range part.Ops {
			id := part.Ops[i].Space
			limit := p.MemoryLimit(id)
			if limit == 0 || i > 0 && id == part.Ops[i-1].Space || slices.Contains(checked, id) {
				continue
			}
			// The sum is needed only if some partition exceeds its share.
			_, crowded := a.crowdedSpace(id)
			if !crowded && p.Resident(id) <= limit/int64(len(a.Control.State().Table))*archiveHold/100 {
				continue
			}
			checked = append(checked, id)
			if a.member.useOf(id, limit).above(archiveHold) && growth.Of(c.Ops) == growth.Adds && grows(a.Group, home, c, id) {
				if err := a.awaitEviction(ctx, id, limit, until); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// evictionPoll is how often a write that waits for the archive looks for room.
const evictionPoll = 25 * time.Millisecond

func (a *Archiver) awaitEviction(ctx context.Context, id space.ID, limit int64, until time.Time) error {
	for a.member.useOf(id, limit).above(archiveHold) {
		if c, _ := a.crowdedSpace(id); c.full || a.member.cfg.Store == nil {
			return rpc.NoRoom(a.noMemory(id), "structures and entries with a lease stay in memory, as do all without a data directory; delete some, or raise or lift the limit")
		}
		if !time.Now().Before(until) || !backoff.Pause(ctx, evictionPoll) {
			return &space.Error{
				Code: space.CodeFull, Detail: a.noMemory(id),
				Hint: "nothing was changed; a member's store is behind, or most entries have a lease: see spacegrid pump status, or raise or lift the limit",
			}
		}
	}
	return nil
}

// noMemory says that a space is at its memory limit.
func (a *Archiver) noMemory(id space.ID) string {
	name := fmt.Sprint(id)
	if def, ok := a.Control.State().SpaceByID(id); ok {
		name = strconv.Quote(def.Name)
	}
	return fmt.Sprintf("space %s has used its memory limit up, and its entries cannot go to the archive", name)
}
