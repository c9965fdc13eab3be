package source

import (
	"context"
	"hash/crc32"
)

// A reader's sink names the keys whose rows it knows to have left unlike their entries. It records them in the transaction
// that does so, and the reader's host removes each record once entry and row are equal.

// NameReason is why a sink has named a key. The numbers are stored.
type NameReason int64

// The reasons for naming a key.
const (
	// NamedCascade means that the action of a foreign key has deleted or changed the row, or that a trigger has changed or kept it.
	NamedCascade NameReason = 1
	// NamedField means that the entry was written with a field that has no column.
	NamedField NameReason = 2
)

// For NamedField, NoColumn is part of the sink's warning, and UnwrittenFields of the reader's difference.
const (
	NoColumn        = "had no column and was not written"
	UnwrittenFields = "have fields that were not written, because the table had no such column"
)

// NamedSpace returns the number by which the records of a space are indexed.
func NamedSpace(name string) int32 { return int32(crc32.ChecksumIEEE([]byte(name)) >> 1) }

// NamedKey is the record of a key.
type NamedKey struct {
	Space string
	Key   []byte
	// Version changes when the key is named again.
	Version string
}

// KeyNamer is a Source that has the records of its sink.
type KeyNamer interface {
	// NamedKeys returns up to limit records that follow after, which is zero for the first. Those of a space are adjacent.
	NamedKeys(ctx context.Context, sink string, why NameReason, after NamedKey, limit int) ([]NamedKey, error)
	// ForgetKeys removes records, except those whose keys have been named again.
	ForgetKeys(ctx context.Context, sink string, why NameReason, keys []NamedKey) error
}
