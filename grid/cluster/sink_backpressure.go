package cluster

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
)

const (
	// DefaultBacklogBytes is how many bytes of changes a member keeps in memory for
	// required sinks before it holds back those who make more.
	DefaultBacklogBytes = 512 << 20
	// DefaultHoldBackWait is for how long a command waits for room then.
	DefaultHoldBackWait = 2 * time.Second
	// backpressureReserve is the part of the backlog that is kept for commands that
	// end what has begun: taking, acknowledging, giving back.
	backpressureReserve = 4
	// nearlyHeld eighths of the backlog are worth a warning: before that the disk takes
	// what memory has no room for.
	nearlyHeld = 7
	// backpressureEvery is how often a command that waits looks for room.
	backpressureEvery = 25 * time.Millisecond
	// sinkSeparator stands between the names of sinks that are behind.
	sinkSeparator = ", "
)

// backpressureState is what a leader may have to hold back. It does not change.
type backpressureState struct {
	// behind has the partitions with more than their share of changes, and for
	// each the names of the sinks that are behind.
	behind map[space.PartitionID]string
	limit  int64
	near   bool // it will come to that soon
}

// changelogDemand is how much a command asks of a changelog.
type changelogDemand uint8

const (
	demandsNothing changelogDemand = iota // it reads, or decides what has begun
	demandsReserve                        // it ends the life of entries, or what hides them
	demandsRoom                           // it adds bytes
)

func demandOf(c *space.Command) changelogDemand {
	d := demandsNothing
	for i := range c.Ops {
		switch c.Ops[i].Code {
		case space.OpWrite, space.OpChange, space.OpChangeMatch, space.OpRenew:
			return demandsRoom
		case space.OpCheck, space.OpCheckMatch, space.OpCheckValue, space.OpRead, space.OpReadMatch, space.OpRespond,
			space.OpCancel, space.OpDecide, space.OpFinish, space.OpPrepare:
		default:
			d = demandsReserve
		}
	}
	return d
}

// refuses returns why a command cannot be taken now, or nil. backlog is what the
// changelogs of the member have, about.
func (b *backpressureState) refuses(p space.PartitionID, c *space.Command, backlog int64) error {
	if backlog < b.limit {
		return nil
	}
	sinks, full := b.behind[p]
	if !full {
		return nil
	}
	if d := demandOf(c); d == demandsRoom || d == demandsReserve && backlog >= b.limit+b.limit/backpressureReserve {
		return &HeldBackError{Partition: p, Sinks: sinks}
	}
	return nil
}

// HoldsBack reports whether this member holds writes back because of a sink. Those that it
// held back as a leader are another one's by now.
func (n *Node) HoldsBack(sink string) bool {
	for i := range n.groups {
		h := n.groups[i].Load()
		if h == nil || h.serving() == nil {
			continue
		}
		b := h.backpressure.Load()
		if b == nil || n.backlog.Load() < b.limit {
			continue
		}
		for _, names := range b.behind {
			if slices.Contains(strings.Split(names, sinkSeparator), sink) {
				return true
			}
		}
	}
	return false
}

// awaitCapacity waits until a command may be proposed, no longer than until. The commands
// of the grid itself do not ask. size is the command's: between two weighings it
// counts for what it adds.
func (h *groupReplica) awaitCapacity(ctx context.Context, p space.PartitionID, c *space.Command, size int, until time.Time) error {
	for {
		b := h.backpressure.Load()
		if b == nil {
			return nil
		}
		err := b.refuses(p, c, h.n.backlog.Load())
		if err == nil {
			h.n.backlog.Add(int64(size))
			return nil
		}
		if !time.Now().Before(until) || !backoff.Pause(ctx, backpressureEvery) {
			return err
		}
	}
}

// backpressureDeadline returns until when the commands of one request wait for room.
func (b *changeBacklog) backpressureDeadline() time.Time {
	return time.Now().Add(max(0, cmp.Or(b.cfg.HoldBackWait, DefaultHoldBackWait)))
}

// updateBackpressure decides what may have to be held back until the next round: the partitions
// that have more than their share, once all changelogs of the member have half of
// what they may. Only those count whose sinks keep what retention alone would let
// go.
func (h *groupReplica) updateBackpressure(t *changelogTrimmer, sinks map[space.PartitionID][]sinkProgress) {
	limit := h.n.backlogLimit()
	logs, total := h.n.changelogs()
	h.n.backlog.Store(total)
	if total < limit/2 {
		h.backpressure.Store(nil)
		return
	}
	b := &backpressureState{behind: map[space.PartitionID]string{}, limit: limit, near: total >= limit/8*nearlyHeld}
	share := limit / 2 / int64(max(len(logs), 1))
	for id, p := range h.fsm.all() {
		if p.Changelog().Bytes() < share {
			continue
		}
		var names []string
		for _, s := range sinks[id] {
			if s.watermark < t.told[id].Floor {
				names = append(names, s.name)
			}
		}
		if len(names) > 0 {
			slices.Sort(names)
			b.behind[id] = strings.Join(names, sinkSeparator)
		}
	}
	if len(b.behind) == 0 {
		b = nil
	}
	if was := h.backpressure.Swap(b); b != nil && b.near && (was == nil || !was.near) {
		h.log.Warn("changes pile up for sinks that are behind: writes will be held back", "partitions", len(b.behind),
			"changelog_bytes", total, "limit", limit)
	}
}

// sinkProgress is how far a required sink has come.
type sinkProgress struct {
	name      string
	watermark space.Seq
}

// requiredSinks returns how far the required sinks have come by the newest
// trimming of each partition.
func (t *changelogTrimmer) requiredSinks(s *State) map[space.PartitionID][]sinkProgress {
	all := make(map[space.PartitionID][]sinkProgress, len(t.told))
	for id, trim := range t.told {
		for i := range s.Sinks {
			if !s.Sinks[i].Required {
				continue
			}
			x := sinkProgress{name: s.Sinks[i].Name}
			for _, w := range trim.Watermarks {
				if w.Sink == s.Sinks[i].ID {
					x.watermark = w.Seq
				}
			}
			all[id] = append(all[id], x)
		}
	}
	return all
}
