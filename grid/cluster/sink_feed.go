package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// feedSinks connects the member's sinks to the partitions of a group that this replica leads. It is
// called in every leader round, but only acts in the first round of a leadership and after the
// sinks or the partitions have changed.
func (h *groupReplica) feedSinks(l *leadership) {
	sinks := h.n.cfg.Sinks
	if sinks == nil {
		return
	}
	s := h.n.Cluster.State()
	if l.defined != s.Version {
		l.defined = s.Version
		sinks.Define(s.Version, s.Sinks)
	}
	h.feeding.Lock()
	defer h.feeding.Unlock()
	if h.lead.Load() != l || h.feeding.term == l.Term && h.feeding.of == l.partitions {
		return
	}
	h.n.feeds.sinks.offer(h, h.feeding.term != l.Term, func() map[space.PartitionID]*group.Hosted { return *l.partitions })
	h.feeding.term, h.feeding.of = l.Term, l.partitions
}

// stopFeedingSinks disconnects the sinks. It must be called after the leadership has ended.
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
	h.feeding.term, h.feeding.of = 0, nil // the set would keep partitions in memory after they have moved away
	h.n.feeds.sinks.offer(h, false, nil)
}

func (n *localNode) Operate(ctx context.Context, request []byte) ([]byte, error) {
	if answer, handled, err := n.OperateRecovery(ctx, request); handled {
		return answer, err
	}
	if n.cfg.Sinks == nil {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "this member feeds no sinks", Hint: "ask another member"}
	}
	return n.cfg.Sinks.Operate(ctx, request)
}

func (n *localNode) Watermark(ctx context.Context, p space.PartitionID, sink space.SinkID) (seq space.Seq, err error) {
	s := n.Cluster.State()
	if int(p) >= len(s.Table) {
		return 0, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("there is no partition %d", p)}
	}
	h := n.replicaOf(s.Table[p])
	if h == nil {
		return 0, &NotLeaderError{Group: s.Table[p]}
	}
	c := h.FSM.PartitionOrFrozen(p)
	if c == nil {
		return 0, &NotLeaderError{Group: h.ID}
	}
	err = h.Raft.Inspect(ctx, func() {
		st := c.Status()
		for _, w := range st.Watermarks {
			if w.Sink == sink {
				seq = w.Seq
			}
		}
		if seq == 0 {
			seq = c.StoreSeq(st.Floor)
		}
	})
	return seq, h.Translate(err)
}

// durableEvery is how often AwaitDurable polls. Watermarks advance when changelogs are trimmed.
const durableEvery = 20 * time.Millisecond

func (n *localNode) AwaitDurable(ctx context.Context, p space.PartitionID, seq space.Seq, version uint64) error {
	if err := n.Reach(ctx, version); err != nil {
		return err
	}
	s := n.Cluster.State()
	if int(p) >= len(s.Table) {
		return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("there is no partition %d", p)}
	}
	for {
		h, _, err := n.leading(n.Cluster.State().Table[p])
		if err != nil {
			return err
		}
		durable := false
		err = h.Raft.Inspect(ctx, func() {
			c := h.FSM.Partition(p)
			if c == nil {
				return
			}
			st := c.Status()
			has := func(k Sink) bool {
				return slices.ContainsFunc(st.Watermarks, func(w space.Watermark) bool { return w.Sink == k.ID && w.Seq >= seq })
			}
			now := n.Cluster.State()
			durable = st.Seq >= seq && !slices.ContainsFunc(now.Sinks, func(k Sink) bool { return k.Required && !has(k) && concerns(now, &k, c, seq) })
		})
		if err != nil {
			return h.Translate(err)
		}
		if durable {
			return nil
		}
		if !backoff.Pause(ctx, durableEvery) {
			return ctx.Err()
		}
	}
}

// Sinks feeds external sinks from the partitions that a member leads. The methods may be called
// concurrently. Only Operate may block.
type Sinks interface {
	// Define sets the list of sinks, including the embedded store, as of a version of the control
	// state. A version older than that of an earlier call is ignored.
	Define(version uint64, sinks []Sink)
	// Lead starts feeding all sinks from a partition that this member has begun to lead, and Unlead
	// stops it. src may be used as long as it describes the partition.
	Lead(p space.PartitionID, src StoreSource)
	Unlead(p space.PartitionID)
	// Notify signals that a partition that this member leads has new changes.
	Notify(p space.PartitionID)
	// Watermarks returns the last durable change of every partition being fed, by sink.
	Watermarks() map[space.SinkID]map[space.PartitionID]space.Seq
	// Operate executes a request to this member's sinks, from an operator or from a client that
	// waits for a write.
	Operate(ctx context.Context, request []byte) ([]byte, error)
}
