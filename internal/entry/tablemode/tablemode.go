// Package tablemode marks the typed spaces that a unit has declared as tables. Such a space refuses to read or write a
// field that its table lacks, where any other only logs a warning. The mark travels in the context of grid.OpenSpace
// or grid.OpenView, so it is no part of their API.
package tablemode

import "context"

type contextKey struct{}

// With returns a context under which spaces are opened as tables.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, contextKey{}, true) }

// Is reports whether a context descends from one that With has returned.
func Is(ctx context.Context) bool { return ctx.Value(contextKey{}) != nil }
