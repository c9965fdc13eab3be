package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
)

// feedSinks has the member's sinks fed from the partitions of a group that this
// replica leads. It is called in every round; only the first of a leadership and
// those after a change of the sinks or the partitions do something.
func (h *groupReplica) feedSinks(l *leadership) {
	sinks := h.n.cfg.Sinks
	if sinks == nil {
		return
	}
	s := h.n.control.State()
	if l.defined != s.Version {
		l.defined = s.Version
		sinks.Define(s.Version, s.Sinks)
	}
	h.feeding.Lock()
	defer h.feeding.Unlock()
	if h.lead.Load() != l || h.feeding.term == l.term && h.feeding.of == l.partitions {
		return
	}
	h.n.feeds.sinks.offer(h, h.feeding.term != l.term, func() map[space.PartitionID]*hostedPartition { return *l.partitions })
	h.feeding.term, h.feeding.of = l.term, l.partitions
}

// stopFeedingSinks ends that. It must be called after the leadership is over.
func (h *groupReplica) stopFeedingSinks() {
	sinks := h.n.cfg.Sinks
	if sinks == nil {
		return
	}
	h.feeding.Lock()
	defer h.feeding.Unlock()
	if h.feeding.term == 0 {
		return
	}
	h.feeding.term = 0
	h.n.feeds.sinks.offer(h, false, nil)
}

// Operate passes a request about sinks on to whoever feeds them on this member.
func (n *Node) Operate(ctx context.Context, request []byte) ([]byte, error) {
	if n.cfg.Sinks == nil {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "this member feeds no sinks", Hint: "ask another member"}
	}
	return n.cfg.Sinks.Operate(ctx, request)
}

// Watermark returns how far a sink is with a partition held by this member, by
// what the replicas have agreed on; 0 if they have not heard of the sink.
func (n *Node) Watermark(ctx context.Context, p space.PartitionID, sink space.SinkID) (seq space.Seq, err error) {
	s := n.control.State()
	if int(p) >= len(s.Table) {
		return 0, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("there is no partition %d", p)}
	}
	h := n.replicaOf(s.Table[p])
	if h == nil {
		return 0, &NotLeaderError{Group: s.Table[p]}
	}
	c := h.fsm.partitionOrFrozen(p)
	if c == nil {
		return 0, &NotLeaderError{Group: h.id}
	}
	err = h.group.Inspect(ctx, func() {
		st := c.Status()
		for _, w := range st.Watermarks {
			if w.Sink == sink {
				seq = w.Seq
			}
		}
		if seq == 0 {
			seq = c.storeSeq(st.Floor)
		}
	})
	return seq, h.translate(err)
}

// durableEvery is how often it is looked whether a change has become durable. The
// watermarks move as often as logs are trimmed.
const durableEvery = 20 * time.Millisecond

// AwaitDurable waits until a change of a partition that this member leads is
// durable in every required sink, by the watermarks that the replicas have agreed
// on. Which sinks there are is asked of the control state, of a version or a later one:
// a partition hears of a new sink a moment after whoever has added it.
func (n *Node) AwaitDurable(ctx context.Context, p space.PartitionID, seq space.Seq, version uint64) error {
	if err := n.reach(ctx, version); err != nil {
		return err
	}
	s := n.control.State()
	if int(p) >= len(s.Table) {
		return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("there is no partition %d", p)}
	}
	for {
		h, _, err := n.leading(n.control.State().Table[p])
		if err != nil {
			return err
		}
		durable := false
		err = h.group.Inspect(ctx, func() {
			c := h.fsm.partition(p)
			if c == nil {
				return
			}
			st := c.Status()
			has := func(k Sink) bool {
				return slices.ContainsFunc(st.Watermarks, func(w space.Watermark) bool { return w.Sink == k.ID && w.Seq >= seq })
			}
			durable = st.Seq >= seq && !slices.ContainsFunc(n.control.State().Sinks, func(k Sink) bool { return k.Required && !has(k) })
		})
		if err != nil {
			return h.translate(err)
		}
		if durable {
			return nil
		}
		if !backoff.Pause(ctx, durableEvery) {
			return ctx.Err()
		}
	}
}

// Sinks feeds external sinks from the partitions that a member leads. The methods
// may be called concurrently and must not block, but for Operate.
type Sinks interface {
	// Define says which sinks there are, the embedded store among them, as of a
	// version of the control state. An older version than one before is ignored.
	Define(version uint64, sinks []Sink)
	// Lead begins to feed all sinks from a partition that this member leads from
	// now on, and Unlead ends it. src may be used as long as it tells of the
	// partition.
	Lead(p space.PartitionID, src StoreSource)
	Unlead(p space.PartitionID)
	// Notify says that a partition that is led has new changes.
	Notify(p space.PartitionID)
	// Watermarks returns the last durable change of every partition that is fed,
	// by sink.
	Watermarks() map[space.SinkID]map[space.PartitionID]space.Seq
	// Operate carries out what an operator, or a writer who waits, asks of the
	// sinks of this member.
	Operate(ctx context.Context, request []byte) ([]byte, error)
}
