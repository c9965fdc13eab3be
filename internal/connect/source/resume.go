package source

import "context"

// The verbs of a ResumeRequest.
const (
	DoResume = "reader-resume" // lets a reader without a sink go on
	DoReload = "reader-reload" // has a paused reader replace the spaces that the grid owns by their tables
	DoPrune  = "reader-prune"  // deletes the rows without an entry from the tables that the grid owns; answers with Pruned
)

// ResumeRequest is a request about a reader of a restored grid, in the JSON of a member's Operate.
type ResumeRequest struct {
	Do     string `json:"do"`
	Reader string `json:"reader"`
	// Announce, from space.LevelSharedTables on, makes DoPrune only record that it will follow. Until then, following
	// gives no entries to the rows that it is to delete.
	Announce bool `json:"announce,omitempty"`
	// KeepEntries makes DoPrune fail instead of deleting a row whose foreign keys would delete or change an entry's row.
	KeepEntries bool `json:"keep_entries,omitempty"`
}

// Pruned is the answer to DoPrune.
type Pruned struct {
	Rows int64 `json:"rows"`
	// Skipped names the tables that are not Scanned, whose rows need no entry.
	Skipped []string `json:"skipped,omitempty"`
}

// Referrer is a row that a foreign key changes when another row is deleted.
type Referrer struct {
	Table int
	Key   []byte
	// Deleted says that it is deleted too. Otherwise it loses its reference.
	Deleted bool
}

// Cascader is a Source that knows the foreign keys between its tables.
type Cascader interface {
	// Referrers returns the rows of tables that the grid writes which refer directly to the rows with the given keys, through
	// a foreign key with an action on delete. It blocks for a query of each such foreign key.
	Referrers(ctx context.Context, table int, keys [][]byte) ([]Referrer, error)
}
