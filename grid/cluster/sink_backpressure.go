package cluster

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/growth"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// DefaultBacklogBytes is the default for NodeConfig.BacklogBytes: the bytes of changes that a
	// member keeps in memory for required sinks before it applies backpressure to writers.
	DefaultBacklogBytes = 512 << 20
	// DefaultHoldBackWait is the default for NodeConfig.HoldBackWait: how long a command waits for
	// capacity under backpressure.
	DefaultHoldBackWait = 2 * time.Second
	// Commands that add no data (take, trim, renew, acknowledge, release) may exceed the limit by
	// 1/backpressureReserve of it.
	backpressureReserve = 4
	// From 1/maxOvershoot above the limit, partitions no longer get their share of the backlog. If a few keys have filled it,
	// the shares of the others would add as much again.
	maxOvershoot = 8
	// A warning is logged at nearlyHeld eighths of the limit. Below that, spilling to disk absorbs
	// the backlog.
	nearlyHeld = 7
	// backpressureEvery is how often a blocked command polls for capacity.
	backpressureEvery = 25 * time.Millisecond
	// sinkSeparator separates the names of lagging sinks.
	sinkSeparator = ", "
)

// backpressureState lists the partitions whose writes a leader blocks once the backlog reaches the
// limit. It is immutable.
type backpressureState struct {
	// behind maps each partition that has more than its share of the backlog to the names of its
	// lagging sinks.
	behind map[space.PartitionID]string
	// scopes has the spaces of those sinks that hold back only the writes to their own, by the sink's name.
	scopes map[string]map[space.ID]bool
	// causes has the names of the sinks that keep more than a share in one of the partitions.
	causes map[string]bool
	limit  int64
	near   bool // the backlog is close to the limit
}

// refuses returns a *HeldBackError if a command cannot be accepted now. backlog is the estimated
// size of all changelogs on the member.
func (b *backpressureState) refuses(p space.PartitionID, c *space.Command, backlog int64) error {
	if backlog < b.limit {
		return nil
	}
	sinks, full := b.behind[p]
	if !full {
		return nil
	}
	holding := slices.DeleteFunc(strings.Split(sinks, sinkSeparator), func(sink string) bool {
		class := growth.Of(b.opsFor(sink, c.Ops))
		return class == growth.None || class == growth.Removes && backlog < b.limit+b.limit/backpressureReserve
	})
	if len(holding) == 0 {
		return nil
	}
	return &HeldBackError{Partition: p, Sinks: strings.Join(holding, sinkSeparator)}
}

func (n *localNode) HoldsBack(sink string) bool {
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

// awaitCapacity blocks until a command may be proposed, and fails at the time until. System
// commands bypass it. size is the command's size in bytes, which is added to the backlog estimate
// until updateBackpressure measures it again.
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

// backpressureDeadline returns the time until which the commands of a new request wait for
// capacity.
func (b *changeBacklog) backpressureDeadline() time.Time {
	return time.Now().Add(max(0, cmp.Or(b.cfg.HoldBackWait, DefaultHoldBackWait)))
}

// updateBackpressure measures the backlog and selects the partitions that are subject to
// backpressure until the next round. Once the member's changelogs reach half the limit, those are
// the partitions that have more than their share, if a lagging sink pins changes that retention
// alone would drop. Well above the limit, they are all in which such a sink lacks a change.
func (h *groupReplica) updateBackpressure(t *changelogTrimmer) {
	limit := h.n.backlogLimit()
	logs, total := h.n.changelogs()
	h.n.backlog.Store(total)
	if total < limit/2 {
		h.backpressure.Store(nil)
		return
	}
	b := &backpressureState{
		behind: map[space.PartitionID]string{}, scopes: map[string]map[space.ID]bool{}, causes: map[string]bool{},
		limit: limit, near: total >= limit/8*nearlyHeld,
	}
	state, share, overshot := h.n.Cluster.State(), limit/2/int64(max(len(logs), 1)), total >= limit+limit/maxOvershoot
	for id, p := range h.FSM.All() {
		var names []string
		for _, s := range t.requiredSinks(state, id) {
			switch {
			case s.watermark < t.told[id].Floor && keepsShare(state, p, s.name, share):
				b.causes[s.name] = true
			case !overshot || s.watermark >= p.Changelog().Last() || !h.n.causesBacklog(s.name):
				continue
			}
			names = append(names, s.name)
			b.noteScope(state, p, s.name)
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
		h.Log.Warn("changes pile up for sinks that are behind: writes will be held back", "partitions", len(b.behind),
			"changelog_bytes", total, "limit", limit)
	}
}

// causesBacklog reports whether a sink kept more than a share at the last measurement, in any group that this member leads.
func (n *localNode) causesBacklog(sink string) bool {
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil && h.serving() != nil {
			if b := h.backpressure.Load(); b != nil && b.causes[sink] {
				return true
			}
		}
	}
	return false
}

// sinkProgress is the watermark of a required sink.
type sinkProgress struct {
	name      string
	watermark space.Seq
}

// requiredSinks returns the required sinks' watermarks in a partition, as of its latest trim. They are 0 before the first.
func (t *changelogTrimmer) requiredSinks(s *State, id space.PartitionID) (all []sinkProgress) {
	for i := range s.Sinks {
		if !s.Sinks[i].Required {
			continue
		}
		x := sinkProgress{name: s.Sinks[i].Name}
		for _, w := range t.told[id].Watermarks {
			if w.Sink == s.Sinks[i].ID {
				x.watermark = w.Seq
			}
		}
		all = append(all, x)
	}
	return all
}
