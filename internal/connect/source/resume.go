package source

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
}

// Pruned is the answer to DoPrune.
type Pruned struct {
	Rows int64 `json:"rows"`
	// Skipped names the tables that are loaded on a miss, whose rows need no entry.
	Skipped []string `json:"skipped,omitempty"`
}
