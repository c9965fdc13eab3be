package grid

import (
	"context"
	"fmt"
	"sync"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// SinkFunc turns a function into a kind of sink. The function runs on the partition's leader and
// receives one batch at a time.
//
// It is meant for destinations such as message brokers, which cannot store a watermark in the same
// transaction as the data. The partition's replicas store it instead, a few hundred milliseconds
// behind. Delivery is therefore at least once and in order: after a failure or a leader change it
// resumes from that watermark. It starts at the oldest retained change, some minutes before the
// sink was added.
//
// Such a destination has no contents that a snapshot could replace, which has two consequences:
//
//   - An optional sink stops for a partition if it was down for so long that its changes are not
//     retained any more.
//   - If all members stop and their logs are lost or were never on disk, undelivered changes are
//     lost. The partitions then restart from the members' stores, which hold entries but not
//     changes. The member logs a warning.
//
// The function gets lists, sets, sorted sets, maps and streams only if you set Elements in the result.
func SinkFunc(take func(ctx context.Context, b *datapump.Batch) error) SinkKind {
	return SinkKind{EveryChange: true, Open: func(_ context.Context, s SinkSettings) (datapump.Sink, error) {
		return &funcSink{take: take, settings: s, parts: map[space.PartitionID]*funcPartition{}}, nil
	}}
}

// funcSink adapts a function to datapump.Sink.
type funcSink struct {
	take     func(context.Context, *datapump.Batch) error
	settings SinkSettings

	mu    sync.Mutex
	parts map[space.PartitionID]*funcPartition
}

// funcPartition is the function's progress in one partition on this member.
type funcPartition struct {
	fence datapump.Fence
	seq   space.Seq
}

// Fence implements datapump.Sink.
func (f *funcSink) Fence(ctx context.Context, x datapump.Fence) (datapump.Standing, error) {
	kept, err := f.settings.Watermark(ctx, x.Partition)
	if err != nil {
		return datapump.Standing{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.parts[x.Partition]
	switch {
	case p == nil || p.fence.History != x.History || p.fence.Epoch < x.Epoch:
		// Another leader may have fed the sink meanwhile. A history that was loaded from a store starts
		// at its origin: earlier changes are not in its changelogs.
		p = &funcPartition{fence: x, seq: max(kept, x.Origin.Seq)}
		f.parts[x.Partition] = p
		if kept <= x.Origin.Seq && !x.Origin.History.IsZero() {
			f.settings.Logger.Warn("grid: the partition was reloaded from a store; earlier changes that the sink had not received are not delivered",
				"partition", x.Partition, "seq", x.Origin.Seq)
		}
	case p.fence.Epoch > x.Epoch:
		return datapump.Standing{}, fmt.Errorf("%w: epoch %d, here is %d", datapump.ErrFenced, x.Epoch, p.fence.Epoch)
	}
	return datapump.Standing{Seq: p.seq}, nil
}

// Apply implements datapump.Sink.
func (f *funcSink) Apply(ctx context.Context, b *datapump.Batch) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range b.Sections {
		s := &b.Sections[i]
		p := f.parts[s.Partition]
		var wrong error
		switch {
		case p == nil || p.fence.History != s.History:
			wrong = &datapump.ForeignError{Partition: s.Partition, Offered: s.History}
		case p.fence.Epoch > s.Epoch:
			wrong = datapump.ErrFenced
		case s.After != p.seq:
			wrong = &datapump.GapError{Partition: s.Partition, Has: p.seq, After: s.After}
		}
		if wrong != nil {
			return &datapump.PartitionError{Partition: s.Partition, Err: wrong}
		}
	}
	if err := f.take(ctx, copySinkBatch(b)); err != nil {
		return err
	}
	for i := range b.Sections {
		f.parts[b.Sections[i].Partition].seq = b.Sections[i].Through
	}
	return nil
}
