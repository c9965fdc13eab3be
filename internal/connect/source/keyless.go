package source

import "context"

// KeylessFinder is a Source that can search for the rows that no key names.
type KeylessFinder interface {
	// HasKeylessRows reports whether a table has a row whose key is null, empty or too long. It may scan the table.
	HasKeylessRows(ctx context.Context, table int) (bool, error)
}
