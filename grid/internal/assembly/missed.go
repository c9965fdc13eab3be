package assembly

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// The backlog of a sink is in the raft logs, so a cold start loses it. A snapshot makes up for that, except in a sink that keeps
// rows without an entry: it would not delete the rows of deleted entries. Such a sink is stopped if it is required. The
// condition is not stored, because every fence finds it again in the sink's watermarks.
//
// A watermark also counts the changes of other spaces. So a member that stops notes in its store since when each partition has had
// no change for each sink, and a sink that lacks only the others goes on by itself.

const (
	// metaQuiet is the record of the store that has the []quietRange of the last stop.
	metaQuiet = "sinks-quiet"
	// quietScanTime limits the search for those ranges, and quietScanSeqs how far back it begins without a watermark.
	quietScanTime  = 2 * time.Second
	quietScanSeqs  = 1 << 18
	quietScanBytes = 1 << 20 // of one read
)

// rowKeeper is a sink that may keep rows without an entry.
type rowKeeper interface{ KeepsRows() bool }

// quietRange says that a partition has no change for a sink after After, up to and including Through.
type quietRange struct {
	Sink      space.SinkID      `json:"sink"`
	Partition space.PartitionID `json:"partition"`
	History   space.History     `json:"history"`
	After     space.Seq         `json:"after"`
	Through   space.Seq         `json:"through"`
}

// missedError is the trouble of a stopped sink. Its text is the same for all partitions, so that a status shows it once.
type missedError struct {
	advice string
	cause  *datapump.ForeignError
}

func (e *missedError) Error() string   { return "grid: " + source.MissedChanges + " (" + e.advice + ")" }
func (e *missedError) Unwrap() []error { return []error{datapump.ErrMissed, e.cause} }

// fence fences a sink. If that keeps rows and stands before the origin of the history, it is moved there if it has missed
// nothing. Otherwise the error of a required one is a *missedError.
func (s *sinks) fence(ctx context.Context, id space.SinkID, sink datapump.Sink, f datapump.Fence) (datapump.Standing, error) {
	standing, err := s.fenceShared(ctx, id, sink, f)
	foreign, ok := errors.AsType[*datapump.ForeignError](err)
	if !ok || foreign.Stored.History.IsZero() || foreign.Stored.History != f.Origin.History || foreign.Stored.Seq >= f.Origin.Seq {
		return standing, err
	}
	if k, ok := friend.As[rowKeeper](sink); !ok || !k.KeepsRows() {
		return standing, err
	}
	if !s.record.wasQuiet(id, f.Partition, foreign.Stored.Seq, f.Origin) {
		return standing, missedIfRequired(s.node.Load().Router().State(), id, foreign) // an open sink has a node
	}
	// A resync would not delete the rows of entries that were deleted since the cold start.
	err = sink.Apply(ctx, &datapump.Batch{Sections: []datapump.Section{{
		Partition: f.Partition, History: f.Origin.History, Epoch: f.Epoch, After: foreign.Stored.Seq, Through: f.Origin.Seq,
	}}})
	if err != nil && !errors.As(err, &foreign) { // another leader may have moved it
		return standing, err
	}
	return sink.Fence(ctx, f)
}

func missedIfRequired(state *cluster.State, id space.SinkID, foreign *datapump.ForeignError) error {
	at := slices.IndexFunc(state.Sinks, func(def cluster.Sink) bool { return def.ID == id })
	if at < 0 || !state.Sinks[at].Required {
		return foreign
	}
	advice := "to write the entries: spacegrid pump resync %s --yes ; then delete the rows of deleted entries by SQL"
	if slices.ContainsFunc(state.Readers, func(r cluster.Reader) bool { return r.Sink == id }) {
		advice = "to keep the grid, and delete the rows that have no entry: spacegrid reader resume %[1]s --keep grid --yes ; " +
			"to keep the tables, and lose the writes that they lack: spacegrid reader resume %[1]s --keep database --yes"
	}
	return &missedError{advice: fmt.Sprintf(advice, state.Sinks[at].Name), cause: foreign}
}

// wasQuiet reports whether a partition is known to have had no change for a sink between a watermark and the end of its former
// history. r may be nil.
func (r *record) wasQuiet(sink space.SinkID, p space.PartitionID, watermark space.Seq, end space.Position) bool {
	if r == nil {
		return false
	}
	var ranges []quietRange
	if b, err := r.store.Meta(metaQuiet); err != nil || json.Unmarshal(b, &ranges) != nil {
		return false
	}
	return slices.ContainsFunc(ranges, func(q quietRange) bool {
		return q.Sink == sink && q.Partition == p && q.History == end.History && q.After <= watermark && q.Through >= end.Seq
	})
}

// noteQuiet stores the quiet ranges of the required sinks. The replicas must have stopped. marks are the watermarks that this
// member knew.
func (s *sinks) noteQuiet(ctx context.Context, marks map[space.SinkID]map[space.PartitionID]space.Seq) error {
	state := s.node.Load().Router().State()
	if state.Level < space.LevelTables {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, quietScanTime)
	defer cancel()
	var ranges []quietRange
	for _, def := range state.Sinks {
		owns := s.owns(&def)
		if !def.Required || owns == nil || s.kinds[def.Kind].Hosted {
			continue
		}
		needs := func(c *space.Change) bool {
			return owns(c) || c.Op == space.Dropped || c.Op == space.Defined && def.Takes(s.spaceName(c.Space))
		}
		for p, src := range s.record.attached.Range {
			id := p.(space.PartitionID)
			if q, ok := findQuiet(ctx, sourceFor(src.(cluster.StoreSource), def.ID), marks[def.ID][id], needs); ok {
				q.Sink, q.Partition = def.ID, id
				ranges = append(ranges, q)
			}
		}
	}
	if len(ranges) == 0 {
		return nil // older ranges stay true
	}
	b, err := json.Marshal(ranges)
	if err != nil {
		return fmt.Errorf("grid: encode the positions of the sinks: %w", err)
	}
	return s.record.store.SetMeta(metaQuiet, b)
}

// findQuiet reads a changelog from a watermark, which is 0 if it is not known, and returns the range after the last change that
// the sink needs.
func findQuiet(ctx context.Context, src datapump.Source, watermark space.Seq, needs func(*space.Change) bool) (q quietRange, ok bool) {
	d := src.Describe()
	if watermark == 0 {
		watermark = d.Last - min(d.Last, space.Seq(d.Kept), quietScanSeqs)
	}
	q = quietRange{History: d.History, After: watermark, Through: watermark}
	for changes := []space.Change(nil); q.Through < d.Last; {
		var err error
		if changes, err = src.Read(changes[:0], q.Through, quietScanBytes); err != nil || len(changes) == 0 || ctx.Err() != nil {
			return q, false
		}
		for i := range changes {
			if q.Through = changes[i].Seq; needs(&changes[i]) {
				q.After = q.Through
			}
		}
	}
	return q, true
}
