package readers

import (
	"context"
	"encoding/json"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// sinkProgress is how far a sink has come in each partition whose leader has answered.
type sinkProgress map[space.PartitionID]partitionProgress

// partitionProgress is the part of a sink's status that shows progress.
type partitionProgress struct {
	Partition space.PartitionID `json:"partition"`
	State     string            `json:"state"`
	Watermark space.Seq         `json:"watermark"`
	Trouble   string            `json:"trouble"`
}

// advanced reports whether the sink has come further since an earlier time, or is resyncing a partition without trouble.
// The status does not show the progress within one.
func (now sinkProgress) advanced(before sinkProgress) bool {
	for _, p := range now {
		was := before[p.Partition]
		following := p.State == datapump.Following.String()
		if p.Watermark > was.Watermark || following && was.State != p.State || p.State == datapump.Resyncing.String() && p.Trouble == "" {
			return true
		}
	}
	return false
}

// awaitSink calls flush again after each failure, for as long as the sink advances. Only the first call asks for a resync,
// because another request would repeat the partitions that are done.
func awaitSink(ctx context.Context, resync bool, flush func(ctx context.Context, resync bool) error, progress func(context.Context) sinkProgress) error {
	for before := progress(ctx); ; resync = false {
		err := flush(ctx, resync)
		if err == nil || !backoff.Pause(ctx, minRetry) {
			return err
		}
		now := progress(ctx)
		if !now.advanced(before) {
			return err
		}
		before = now
	}
}

// sinkProgress asks the members how far the reader's sink has come.
func (r *run) sinkProgress(ctx context.Context) sinkProgress {
	progress, members := sinkProgress{}, r.router.State().Members
	for i := range members {
		if members[i].State == cluster.Lost {
			continue
		}
		for _, p := range r.partitionsOf(ctx, members[i].ID) {
			progress[p.Partition] = p
		}
	}
	return progress
}

// partitionsOf returns the partitions that a member feeds to the reader's sink, or none if it does not answer.
func (r *run) partitionsOf(ctx context.Context, member cluster.MemberID) []partitionProgress {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	svc, err := r.router.Member(ctx, member)
	if err != nil {
		return nil
	}
	var sinks []struct {
		Sink       string              `json:"sink"`
		Partitions []partitionProgress `json:"partitions"`
	}
	if b, err := svc.Inspect(ctx, "sinks"); err != nil || json.Unmarshal(b, &sinks) != nil {
		return nil
	}
	for _, s := range sinks {
		if s.Sink == r.reader.Name {
			return s.Partitions
		}
	}
	return nil
}
