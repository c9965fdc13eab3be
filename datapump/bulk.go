package datapump

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/merge"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// bulkSink is an ordered sink that deals with many partitions in one call. Its stream waits for all of them, so a call for
// each would keep a distant sink from starting. The partitions that a result leaves out are dealt with one by one.
type bulkSink interface {
	// FenceMany returns for each partition what Fence would.
	FenceMany(ctx context.Context, fences []Fence) (map[space.PartitionID]Standing, map[space.PartitionID]error, error)
	// ResyncEmpty does a whole resync for each target, and returns the partitions that are done.
	ResyncEmpty(ctx context.Context, targets []Target, snapshots []merge.EmptySnapshot) ([]space.PartitionID, error)
}

// stepBulk fences and resyncs as many of the feeds as the sink takes together. If a call fails, the calls for single
// partitions find out why.
func (p *Pump) stepBulk(ctx context.Context, feeds []*feed) {
	sink, able := friend.As[bulkSink](p.cfg.Sink)
	if !able || p.cfg.Ordering == nil {
		return
	}
	var fencing, resyncing []*feed
	for _, f := range feeds {
		if p.look(f) && f.state == Fencing {
			fencing = append(fencing, f)
		}
	}
	p.fenceMany(ctx, sink, fencing)
	for _, f := range feeds {
		if f.state != Resyncing || f.resync != nil {
			f.resyncsAlone = false
		} else if !f.resyncsAlone && p.look(f) && f.state == Resyncing {
			f.resyncsAlone, resyncing = true, append(resyncing, f)
		}
	}
	p.resyncEmpty(ctx, sink, resyncing)
}

func (p *Pump) fenceMany(ctx context.Context, sink bulkSink, feeds []*feed) {
	if len(feeds) == 0 {
		return
	}
	described, fences := make([]Description, len(feeds)), make([]Fence, len(feeds))
	for i, f := range feeds {
		described[i] = f.src.Describe()
		fences[i] = described[i].fence(f.id)
	}
	ctx, cancel := context.WithTimeout(ctx, p.cfg.CallTimeout)
	defer cancel()
	standings, refused, err := sink.FenceMany(ctx, fences)
	for i, f := range feeds {
		if standing, fenced := standings[f.id]; err == nil && (fenced || refused[f.id] != nil) {
			p.takeFence(ctx, f, &described[i], standing, refused[f.id])
		}
	}
}

func (d *Description) fence(id space.PartitionID) Fence {
	return Fence{Partition: id, History: d.History, Origin: d.Origin, Epoch: d.Epoch}
}

func (p *Pump) resyncEmpty(ctx context.Context, sink bulkSink, feeds []*feed) {
	if len(feeds) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, p.cfg.CallTimeout)
	defer cancel()
	var targets []Target
	var snapshots []merge.EmptySnapshot
	ends := map[space.PartitionID]func(){}
	for _, f := range feeds {
		cut, err := f.src.Cut(ctx)
		if err != nil {
			continue
		}
		snapshot, empty := p.emptySnapshot(f, cut.Image)
		if !empty {
			continue
		}
		d := f.src.Describe()
		target := Target{Fence: d.fence(f.id), Seq: cut.Image.Seq(), Clock: cut.Clock}
		targets, snapshots = append(targets, target), append(snapshots, snapshot)
		ends[f.id] = func() {
			p.mu.Lock()
			f.resync, f.epoch, f.resyncsAlone = &resync{target: target, stop: func() {}}, target.Epoch, false
			p.mu.Unlock()
			p.endResync(f, nil)
		}
	}
	if len(targets) == 0 {
		return
	}
	if done, err := sink.ResyncEmpty(ctx, targets, snapshots); err == nil {
		for _, id := range done {
			ends[id]()
		}
	}
}

// emptySnapshot reports whether the sink gets no entry of an image, and no change of one that the image skips.
func (p *Pump) emptySnapshot(f *feed, image *space.Image) (snapshot merge.EmptySnapshot, empty bool) {
	snapshot.After = f.watermark
	for _, def := range image.Definitions() {
		if p.cfg.Wants != nil {
			if wanted, err := p.cfg.Wants(def.ID); err != nil {
				return snapshot, false
			} else if !wanted {
				continue
			}
		}
		empty = !image.ArchivedIn(def.ID)
		if image.Scan(def.ID, func(space.Entry) bool { empty = false; return false }); !empty {
			return snapshot, false
		}
		snapshot.Spaces = append(snapshot.Spaces, def)
	}
	for after := f.watermark; after < image.Seq(); {
		changes, err := f.src.Read(nil, after, p.cfg.BatchBytes)
		if err != nil || len(changes) == 0 {
			snapshot.Trimmed = errors.Is(err, space.ErrTrimmed)
			return snapshot, snapshot.Trimmed
		}
		for i := range changes {
			c := &changes[i]
			if wants, err := p.wants(c); err != nil || wants && c.Op != space.Defined && c.Op != space.Dropped {
				return snapshot, false
			}
		}
		after = changes[len(changes)-1].Seq
	}
	return snapshot, true
}
