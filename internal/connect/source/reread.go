package source

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
)

// Rereader is a Source that can tell what the database has made of the rows that the reader's sink wrote.
type Rereader interface {
	// OwnedVersions returns a text for each table with OwnerGrid that changes whenever its OwnedTable does, and ""
	// for the others. It is polled, and takes one query.
	OwnedVersions(ctx context.Context) ([]string, error)
	// DescribeOwned reads a table with OwnerGrid from the catalog.
	DescribeOwned(ctx context.Context, table int) (*OwnedTable, error)
	// Widens reports whether a type of an OwnedColumn holds all values of another one, as the same type does.
	Widens(wide, narrow string) bool
	// Reread returns the rows of some keys, even those that the table's settings leave out, and how far the sink has
	// come. Without keys it reads only the latter.
	Reread(ctx context.Context, sink string, table int, id space.ID, keys [][]byte) (*Reread, error)
	// Standings returns how far the reader's sink has come with all tables. Callers share a query that has begun at most
	// maxAge before the call, so the result must not be modified.
	Standings(ctx context.Context, maxAge time.Duration) (*Standings, error)
}

// Standings is the answer of Rereader.Standings.
type Standings struct {
	// Watermarks is as in Reread, for the tables that are Written.
	Watermarks map[space.PartitionID]space.Position
	// Letters has the spaces with dead letters.
	Letters map[space.ID]bool
	// Generation changes whenever a dead letter goes, a partition is resynced, or a Verbatim may have become another. If
	// two answers have the same, their Verbatim holds for the writes between their watermarks.
	Generation string
	Tables     []TableStanding
}

// TableStanding is the part of Standings that concerns one table.
type TableStanding struct {
	// Written says that the sink writes the table that has this name now.
	Written bool
	// Verbatim reports whether the row of a write that the sink has delivered is certain to equal the entry's value, apart
	// from what the log names. It is nil if that is never certain.
	Verbatim func(value []byte) bool
}

// LostColumns is part of the difference of a table whose sink waits until an operator repeats a migration.
const LostColumns = "was replaced by one without the columns"

// Reread is the answer of Rereader.Reread.
type Reread struct {
	// Watermarks has the last change of each partition that Rows reflect, except for the keys in Held. Rows may
	// reflect later ones too. A partition is absent while its rows cannot be relied on, as during a resync.
	Watermarks map[space.PartitionID]space.Position
	// Held has the keys with dead letters.
	Held map[string]bool
	// Letters says that the space has dead letters, of any key.
	Letters bool
	Rows    map[string]Row
	// The rest is set only for a table with Follow. Outside has the keys of the Rows that its settings leave out.
	Outside map[string]bool
	// Records has the sink's records of these keys. Rows reflect them.
	Records map[string]RowRecord
	// Delivered is set for a table with counters. It says exactly which changes Rows reflect, for the partitions in Watermarks.
	Delivered map[space.PartitionID]Delivered
}

// Delivered says which changes of a partition the sink has written or rejected.
type Delivered struct {
	// Through is the watermark, and Ahead has the later changes, in ascending order.
	Through space.Seq
	Ahead   []space.Seq
}

// OwnedTable is what the catalog says about a table with OwnerGrid. The grid stores it as JSON.
type OwnedTable struct {
	// Identity names the server and the table. While it stays the same, so does the Number of a column.
	Identity string `json:"identity"`
	// Version identifies the state of the columns, and is never 0. The sink writes only while the space's definition has it.
	Version uint64 `json:"version"`
	// Storage changes when the rows are rewritten.
	Storage string `json:"storage"`
	// Triggers says that writing a row may change any of its columns.
	Triggers bool          `json:"triggers,omitempty"`
	Columns  []OwnedColumn `json:"columns"`
	// Missing names the columns that the settings list, and the table lacks.
	Missing []string `json:"missing,omitempty"`
}

// OwnedColumn is a column of an OwnedTable.
type OwnedColumn struct {
	Name   string `json:"name"`
	Number int    `json:"number"`
	Mapped bool   `json:"mapped,omitempty"`
	Type   string `json:"type"`
	// Version changes whenever the column is altered.
	Version string `json:"version"`
	// Labels has a digest of each label of the enums in its type, which changes when the label is renamed.
	Labels []string `json:"labels,omitempty"`
	// Default is the encoded value of a constant default, and Drawn says that there is another kind. Like the
	// following fields, they are zero for a key column.
	Default []byte `json:"default,omitempty"`
	Drawn   bool   `json:"drawn,omitempty"`
	// Generated says that it is computed from other columns, and Triggered that a trigger is known to set it.
	Generated bool `json:"generated,omitempty"`
	Triggered bool `json:"triggered,omitempty"`
	// Key is set only for a key column, but not for the sequence of a key that has no other column.
	Key columnrule.KeyRule `json:"key,omitempty"`
}
