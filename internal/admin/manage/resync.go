package manage

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// inspectTimeout limits the wait for the status of one member.
const inspectTimeout = 5 * time.Second

// ResyncSink is Grid.ResyncSink for an operator. It returns ErrConflict while a reader with counters has a backlog that its
// sink can still write: the sink checks the bounds of those transactions, and a resync would not.
func ResyncSink(ctx context.Context, g *grid.Grid, name string) error {
	if err := checkCounters(ctx, g, name); err != nil {
		return err
	}
	return g.ResyncSink(ctx, name)
}

func checkCounters(ctx context.Context, g *grid.Grid, name string) error {
	state := engine.Router(g).State()
	at := slices.IndexFunc(state.Readers, func(r cluster.Reader) bool { return r.Name == name })
	if at < 0 || !slices.ContainsFunc(state.Spaces, func(def space.Definition) bool {
		return def.Source.Number == state.Readers[at].Number && len(private.Space.CounterFields(&def)) > 0
	}) {
		return nil
	}
	pending, err := pendingOf(ctx, g)
	if err != nil || pending.HasSink(state.Readers[at].Sink) { // after a restore
		return err
	}
	partitions, backlog := sinkPartitions(ctx, g, name), uint64(0)
	for _, p := range partitions {
		switch p.State {
		case datapump.Stopped.String():
			return nil
		case datapump.Resyncing.String(): // its backlog is given up already
		default:
			backlog += p.BacklogChanges
		}
	}
	switch {
	case backlog > 0:
		return &space.Error{
			Code: space.CodeConflict, Detail: fmt.Sprintf(
				"sink %s has a backlog of %d changes and tables with counters, and a resync would write those changes without checking the bounds", name, backlog),
			Hint: fmt.Sprintf("nothing was changed; stop the writers, run spacegrid pump resume %s if it is paused, then spacegrid pump flush %[1]s, and then resync", name),
		}
	case len(partitions) < len(state.Table):
		return fmt.Errorf("%w: sink %s has tables with counters, and %d partitions do not report their backlog (nothing was changed; try again, or see spacegrid pump status %[2]s)",
			grid.ErrUnavailable, name, len(state.Table)-len(partitions))
	}
	return nil
}

// sinkPartitions returns a sink's status in each partition whose leader answers.
func sinkPartitions(ctx context.Context, g *grid.Grid, name string) map[space.PartitionID]grid.SinkPartitionStatus {
	partitions, members := map[space.PartitionID]grid.SinkPartitionStatus{}, engine.Router(g).State().Members
	for i := range members {
		if members[i].State == cluster.Lost {
			continue
		}
		for _, s := range sinksOf(ctx, g, members[i].ID) {
			for j := 0; s.Sink == name && j < len(s.Partitions); j++ {
				partitions[s.Partitions[j].Partition] = s.Partitions[j]
			}
		}
	}
	return partitions
}

// sinksOf returns the sinks of a member, or none if it does not answer within inspectTimeout.
func sinksOf(ctx context.Context, g *grid.Grid, member cluster.MemberID) (sinks []grid.SinkStatus) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	if answer, err := g.Inspect(ctx, member, "sinks"); err != nil || json.Unmarshal(answer, &sinks) != nil {
		return nil
	}
	return sinks
}
