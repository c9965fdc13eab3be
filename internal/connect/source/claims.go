package source

import "context"

// Claimer is a Source whose database records which sink writes each table.
type Claimer interface {
	// CheckClaims fails if a table with OwnerGrid belongs to another sink than the named one.
	CheckClaims(ctx context.Context, sink string) error
	// ReleaseClaims gives up the tables of a sink. It succeeds if that has none.
	ReleaseClaims(ctx context.Context, sink string) error
}
