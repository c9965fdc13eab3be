package source

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Sharer is a Source whose sink leaves records for the reader, if a table is shared.
type Sharer interface {
	// RecordedKeys returns up to limit keys of a space that have a RowRecord, those of rejected writes first.
	RecordedKeys(ctx context.Context, id space.ID, limit int) ([][]byte, error)
	// ForgetRows removes records, except those that the sink has replaced or is replacing.
	ForgetRows(ctx context.Context, id space.ID, records map[string]RowRecord) error
	// Rejections returns the oldest rejected transactions that have not been handed over, a few MiB at most.
	Rejections(ctx context.Context) ([]Rejection, error)
	// ForgetRejections records that they have been handed over.
	ForgetRejections(ctx context.Context, ids []string) error
	// Detach moves the sink's watermarks out of the grid's history, so that its next resync writes none of the changes
	// that the database lacks. The sink must be paused.
	Detach(ctx context.Context) error
}

// RowRecord says that the sink has left a row unlike its entry. It compares later changes of the entry with the record, so
// that must stay until the entry has its row, and the sink has passed that change.
type RowRecord struct {
	// Seq is the entry's last change that the sink has handled.
	Seq space.Seq
	// Rejected says that the change was not written. Otherwise the database has computed values.
	Rejected bool
}

// Rejection is a transaction that a shared table has rejected.
type Rejection struct {
	// ID is the same whenever this transaction is rejected.
	ID string
	// Space is that of the shared table, and Job the value for its queue.
	Space string
	Job   []byte
}
