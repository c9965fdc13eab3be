package hosting

import (
	"cmp"
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Options lists every way in which a port's calls of the grid differ from an application's. The zero value
// is an application's call. Options travel in the context, because ports call the grid's public methods,
// whose signatures must not offer them to applications.
type Options struct {
	// ZeroCopy hands the caller the replica's own memory instead of copies. The caller must never change the
	// keys and values that it reads. It implies Uncounted.
	ZeroCopy bool
	// Uncounted leaves the call out of the metrics of embedded code. A port counts its requests itself, and
	// the member's own polling is no traffic.
	Uncounted bool
	// LocalReads names a space whose data may be stale, or is 0. A batch that only reads keys then uses the
	// member's view of the space, or else the nearest replica. Grid.Clock uses that view too, so that a
	// remaining lease needs no leader either.
	LocalReads space.ID
	// NoTouch keeps the reads of a batch from counting as uses for eviction, except those that share a command with a write.
	NoTouch bool

	// Txn marks a transaction as a port's, which has higher limits.
	Txn *PortTxn
	// Unversioned means that a transaction has no use for versions. At a hot key, its reads may then return
	// the uncommitted writes of the transactions before it, so it can share their commit.
	Unversioned bool
	// Labeler labels a transaction's writes.
	Labeler Labeler
}

// Labeler returns the label for a transaction's writes to a key, or nil.
type Labeler func(id space.ID, key []byte) *space.Label

// WithOptions returns a context whose calls use o. A zero field of o keeps the value that ctx has.
func WithOptions(ctx context.Context, o Options) context.Context {
	outer := OptionsOf(ctx)
	o.ZeroCopy = o.ZeroCopy || outer.ZeroCopy
	o.Uncounted = o.Uncounted || o.ZeroCopy || outer.Uncounted
	o.LocalReads = cmp.Or(o.LocalReads, outer.LocalReads)
	o.NoTouch = o.NoTouch || outer.NoTouch
	o.Txn = cmp.Or(o.Txn, outer.Txn)
	o.Unversioned = o.Unversioned || outer.Unversioned
	if o.Labeler == nil {
		o.Labeler = outer.Labeler
	}
	return &optionsContext{ctx, o}
}

// OptionsOf returns the options of the calls that are made with ctx.
func OptionsOf(ctx context.Context) Options {
	if o, ok := ctx.Value(optionsKey{}).(*Options); ok {
		return *o
	}
	return Options{}
}

// Embedded reports whether a request comes from application code outside of a handler.
func Embedded(ctx context.Context) bool { return !OptionsOf(ctx).Uncounted && RunOf(ctx) == nil }

type optionsKey struct{}

// optionsContext holds its value inline, which saves one of the two allocations of context.WithValue.
type optionsContext struct {
	context.Context

	options Options
}

func (c *optionsContext) Value(key any) any {
	if key == (optionsKey{}) {
		return &c.options
	}
	return c.Context.Value(key)
}
