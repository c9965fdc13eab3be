package assembly

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/merge"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// orderedLinger is the least time between the batches of an ordered sink that keeps up. Each costs the database some twenty
// statements and a commit, whatever its size.
const orderedLinger = 100 * time.Millisecond

// commitOrder is what the node provides for sinks that take whole transactions in order.
type commitOrder struct {
	leaders merge.Leaders
	level   func() space.Level
}

// UseOrder is called by the node before it defines any sink.
func (s *sinks) UseOrder(leaders merge.Leaders, level func() space.Level) {
	s.order = commitOrder{leaders, level}
}

// Ordered reports whether a sink is fed in commit order.
func (s *sinks) Ordered(def cluster.Sink) bool {
	kind := s.kinds[def.Kind]
	return kind.Ordered != nil && !kind.Hosted && s.order.leaders != nil && s.order.level() >= space.LevelOrdered && kind.Ordered(def.Config)
}

// ordering returns datapump.Config.Ordering for a sink, or nil if its partitions are fed independently.
func (s *sinks) ordering(def cluster.Sink) *datapump.Ordering {
	if !s.Ordered(def) {
		return nil
	}
	return &datapump.Ordering{Sink: def.ID, Leaders: s.order.leaders}
}

// Offer has the pump of an ordered sink answer its host.
func (s *sinks) Offer(q *merge.Request, ends []merge.End) []merge.Offer {
	for _, x := range *s.fed.Load() {
		if x.def.ID == q.Sink && x.ordered {
			return x.pump.Offer(q, ends)
		}
	}
	return nil
}

// readerConfig returns SinkSettings.ReaderConfig.
func readerConfig(node *cluster.Node, sink space.SinkID) func() string {
	config := func() string {
		for _, r := range node.Router().State().Readers {
			if r.Sink == sink {
				return r.Config
			}
		}
		return ""
	}
	if config() == "" {
		return nil
	}
	return config
}

// sharesRows reports whether SQL writes a table of the sink too. Such a sink does not linger, which would make conflicts
// more likely, and delay their rejections. It does not block.
func (o *openSink) sharesRows() bool {
	sink := o.ready.Load()
	if sink == nil {
		return false
	}
	sharer, ok := friend.As[rowSharer](*sink)
	return ok && sharer.SharesRows()
}

// Standings implements datapump.OrderedSink.
func (o *openSink) Standings(ctx context.Context) (map[space.PartitionID]datapump.PartitionStanding, error) {
	s, err := o.writable(ctx)
	if err != nil {
		return nil, err
	}
	ordered, ok := s.(datapump.OrderedSink)
	if !ok {
		return nil, errors.New("grid: the sink's kind is ordered, but has opened no datapump.OrderedSink")
	}
	return ordered.Standings(ctx)
}
