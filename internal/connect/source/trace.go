package source

import (
	"context"
	"time"
)

// DoTrace is the verb of a TraceRequest, which any member answers with a Traced.
const DoTrace = "history-table"

// The limits of a TraceRequest and its answer.
const (
	MaxTracedRows       = 16
	MaxTracedRejections = 50
	MaxTracedEntries    = 32 // of one rejection
)

// Tracer is a Source whose database keeps a trace of the transactions that its shared tables have rejected.
type Tracer interface {
	// Trace returns the last MaxTracedRejections that have written an entry or, if that has no space, have a request id.
	Trace(ctx context.Context, entry TracedEntry, requestID string) ([]TracedRejection, error)
}

// TraceRequest asks what the database of a reader has of an entry or a request.
type TraceRequest struct {
	Do     string `json:"do"`
	Reader string `json:"reader"`
	// Entry or RequestID selects the rejections.
	Entry     TracedEntry `json:"entry,omitzero"`
	RequestID string      `json:"request_id,omitempty"`
	// Rows are to be looked up.
	Rows []TracedRow `json:"rows,omitempty"`
}

// Traced answers a TraceRequest. It leaves out the spaces that the user may not read.
type Traced struct {
	Rejections []TracedRejection `json:"rejections,omitempty"`
	Rows       []TracedRow       `json:"rows,omitempty"`
}

// TracedRejection is a transaction that was rejected.
type TracedRejection struct {
	// ID ends with the partition and the seq of its first change, each after a hyphen.
	ID        string        `json:"id"`
	At        time.Time     `json:"at"`
	Method    string        `json:"method,omitempty"`
	RequestID string        `json:"request_id,omitempty"`
	Reason    string        `json:"reason"`
	Entries   []TracedEntry `json:"entries"`
}

// TracedEntry names an entry, by the rejected.TraceText of its key.
type TracedEntry struct {
	Space string `json:"space"`
	Key   string `json:"key"`
}

// TracedRow compares the row under a key with its entry.
type TracedRow struct {
	Space string `json:"space"`
	Key   []byte `json:"key"`

	// Version is that of the entry, or 0 if memory has none.
	Version uint64 `json:"version,omitempty"`
	HasRow  bool   `json:"has_row,omitempty"`
	// Partial says that the reader has a where, so that a row needs no entry. Hidden says that a row outside of that would
	// not have been found.
	Partial bool `json:"partial,omitempty"`
	Hidden  bool `json:"hidden,omitempty"`
	// Differs names the entry's fields whose columns have other values.
	Differs []string `json:"differs,omitempty"`
}
