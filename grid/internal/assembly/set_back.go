package assembly

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// A sink whose database has been set back is brought up to date by its changelog or a snapshot. For tables that SQL writes
// too, neither is safe: a snapshot overwrites those writes, and a replay may accept a transaction that the application has
// been told was rejected. So such a sink is stopped until an operator chooses a side. Every fence finds the condition again.

// rowSharer is a sink whose tables may have other writers.
type rowSharer interface{ SharesRows() bool }

// setBackError is the trouble of such a sink. Its text is the same for all partitions.
type setBackError struct {
	sink  string
	cause *datapump.ForeignError
}

func (e *setBackError) Error() string {
	return fmt.Sprintf("grid: %s (to keep the grid, overwrite what SQL has written, and delete the rows that have no entry: spacegrid reader resume %s --keep grid --yes ; "+
		"to keep the tables, and lose the writes that they lack: spacegrid reader resume %[2]s --keep database --yes)", source.SetBack, e.sink)
}

func (e *setBackError) Unwrap() []error { return []error{datapump.ErrMissed, e.cause} }

// fenceShared is sink.Fence, except that it fails with a *setBackError if the sink shares rows and has less than it had.
func (s *sinks) fenceShared(ctx context.Context, id space.SinkID, sink datapump.Sink, f datapump.Fence) (datapump.Standing, error) {
	if sharer, ok := friend.As[rowSharer](sink); !ok || !sharer.SharesRows() {
		return sink.Fence(ctx, f)
	}
	node := s.node.Load()                            // an open sink has one
	had, err := node.Watermark(ctx, f.Partition, id) // first, because the host of the sink goes on writing
	if err != nil {
		return datapump.Standing{}, err
	}
	standing, err := sink.Fence(ctx, f)
	_, replaced := errors.AsType[*datapump.OutdatedError](err)
	all := node.Router().State().Sinks
	at := slices.IndexFunc(all, func(def cluster.Sink) bool { return def.ID == id })
	if behind := err == nil && standing.Seq != 0 && standing.Seq < had; at < 0 || !behind && !replaced {
		return standing, err
	}
	cause := &datapump.ForeignError{Partition: f.Partition, Offered: f.History}
	return datapump.Standing{}, &setBackError{sink: all[at].Name, cause: cause}
}

// refuseOverwrite refuses a resync of shared tables, unless the operator has chosen the grid's side.
func (s *sinks) refuseOverwrite(r *SinkRequest) error {
	if m := s.readers.Load(); r.Overwrite || m == nil || !m.SharesTables(r.Sink) {
		return nil
	}
	return &space.Error{
		Code: space.CodeConflict, Detail: "SQL writes tables of sink " + r.Sink + " too, and a resync would undo those writes without a job",
		Hint: fmt.Sprintf("nothing was changed; stop the SQL writers, run spacegrid reader wait %s, and then spacegrid pump resync %[1]s --yes --force", r.Sink),
	}
}
