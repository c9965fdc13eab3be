package changescan

import (
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Do is the verb of a Query, in the JSON of a member's Operate.
const Do = "history-changes"

// Query asks a member to search those of the partitions that it leads. A change is found if any of the criteria selects it.
type Query struct {
	Do         string              `json:"do"`
	Partitions []space.PartitionID `json:"partitions"`

	Keys         []Key    `json:"keys,omitempty"`
	Transactions []string `json:"transactions,omitempty"`
	RequestID    string   `json:"request_id,omitempty"`
}

// Key names an entry.
type Key struct {
	Space space.ID `json:"space"`
	Key   []byte   `json:"key"`
}

// Found is the result for one partition. A member answers with a list of them.
type Found struct {
	Partition space.PartitionID `json:"partition"`
	// Since is the time of the first change that was read, or zero if there is none or its time is unknown. Whole says that this
	// is the partition's first.
	Since time.Time `json:"since,omitzero"`
	Whole bool      `json:"whole,omitempty"`
	// Changes are the last MaxChanges that were found, and Skipped counts the earlier ones.
	Changes []Change `json:"changes,omitempty"`
	Skipped int      `json:"skipped,omitempty"`
	// Watermarks are the replicated ones of the readers' sinks, by the name of the reader.
	Watermarks map[string]space.Seq `json:"watermarks,omitempty"`
}

// Change is the summary of a space.Change.
type Change struct {
	Partition space.PartitionID `json:"partition"`
	Seq       space.Seq         `json:"seq"`
	At        time.Time         `json:"at,omitzero"`
	// Transaction is the same in all writes of one, and Write is their order. They are zero unless the commit has a stamp, as
	// those of tables do.
	Transaction string `json:"transaction,omitempty"`
	Write       uint32 `json:"write,omitempty"`

	// The rest is zero if the user may not read the space.
	Key
	Op    space.ChangeOp `json:"op,omitempty"`
	Cause space.Cause    `json:"cause,omitempty"`
	// ForTable says that a reader's sink is to write it.
	ForTable bool `json:"for_table,omitempty"`
	// Fields is JSON with those that have changed, cut to maxTextBytes.
	Fields string `json:"fields,omitempty"`
	Job    Job    `json:"job,omitzero"`
	Call   *Call  `json:"call,omitempty"`
	// Awaiting are the jobs that wait until the transaction is in the tables.
	Awaiting []Key `json:"awaiting,omitempty"`
}

// Job has what the reserved fields of a job or a timer say after a change.
type Job struct {
	Awaits bool      `json:"awaits,omitempty"`
	Due    time.Time `json:"due,omitzero"`
	// Failure is the error of the last attempt that has failed, at FailedAt.
	Failure  string    `json:"failure,omitempty"`
	FailedAt time.Time `json:"failed_at,omitzero"`
}

// Call is the origin of a transaction.
type Call struct {
	Method    string `json:"method"` // UNIT.METHOD
	RequestID string `json:"request_id,omitempty"`
	Request   string `json:"request,omitempty"` // as Change.Fields
}

// Withheld reports whether the change is of a space that the user may not read.
func (c *Change) Withheld() bool { return c.Space == 0 }

// Withhold removes all that says what has changed.
func (c *Change) Withhold() {
	*c = Change{Partition: c.Partition, Seq: c.Seq, At: c.At, Transaction: c.Transaction, Write: c.Write}
}
