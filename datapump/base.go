package datapump

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
)

// basedSource is a Source whose history may begin above its origin: see space.Base.
type basedSource interface {
	Base() space.Base
}

func baseOf(src Source) space.Base {
	if based, ok := src.(basedSource); ok {
		return based.Base()
	}
	return space.Base{}
}

// skipToBase moves the watermark of a sink that stands at the origin of a history to the
// history's base, with a section that has no changes. The two are the same state, so the sink
// needs no resync, and the next section continues it without a gap.
func (p *Pump) skipToBase(ctx context.Context, f *feed, d *Description, standing *Standing) error {
	base := baseOf(f.src)
	if base.Seq == 0 || standing.Seq != d.Origin.Seq {
		return nil
	}
	err := p.cfg.Sink.Apply(ctx, &Batch{Sections: []Section{{
		Partition: f.id, History: d.History, Epoch: d.Epoch,
		After: standing.Seq, Through: base.Seq, Clock: base.Clock, Settled: standing.Settled,
	}}})
	if err == nil {
		standing.Seq = base.Seq
	}
	return err
}

// countedBacklog corrects the backlog of a sink that is behind the base of its history. The
// difference of the seqs includes those that were skipped, here and in earlier histories, so it
// counts the changes of this history alone, and one for everything before.
func countedBacklog(backlog uint64, watermark space.Seq, src Source, d *Description) uint64 {
	base := baseOf(src).Seq
	if watermark >= base || d.Last < base {
		return backlog
	}
	return min(backlog, uint64(d.Last-base)+1)
}
