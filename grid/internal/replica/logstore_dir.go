package replica

import "github.com/spacegrid/spacegrid/internal/disk/folder"

// logFormat is the format of the directory, which covers the keys, the values and the Pebble files.
var logFormat = folder.Format{File: "RAFTLOG", Text: "spacegrid raft log, format ", Version: 2, Ledger: 2}

var (
	// ErrLocked is returned when another process, or another LogStorage in this process, has the
	// directory open.
	ErrLocked = folder.ErrLocked
	// ErrNewerFormat is matched by every error which reports that a later release wrote the
	// directory or something in it. This does not count as damage: nothing is marked, removed or
	// set aside.
	ErrNewerFormat = folder.ErrNewerFormat
	// ErrNotLogFolder is returned when the directory contains files but no log storage. It is left
	// untouched.
	ErrNotLogFolder = folder.ErrForeign
	// ErrStorageFailed is matched by the error from every LogStorage operation after a write, a
	// sync or a background task has failed. The disk's content is then unknown, so nothing more may
	// be acknowledged: the process must restart and reopen the directory.
	ErrStorageFailed = folder.ErrFailed
)

// StorageFailedError is the error that failed a LogStorage. It matches ErrStorageFailed with
// errors.Is.
type StorageFailedError = folder.FailedError
