package grid

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
)

// ReadOptions configure a read by filter.
type ReadOptions struct {
	Limit int // maximum number of entries; 0 means 1
	// Wait is how long to block if there is no such entry. 0 does not block; Forever blocks until the
	// context ends.
	Wait      time.Duration
	AllowScan bool // scan any number of entries if no index applies
}

// ReadMatch returns between one and ReadOptions.Limit entries that match a filter, or ErrNotFound.
// With ReadOptions.Wait it blocks until there is a match. Any number of readers can see the same
// entry. Blocked readers do not delay takes, so they may all miss an entry that is taken
// immediately.
//
// In a space with a memory limit, it also searches the archive if memory has fewer matches than the
// limit. That reads all entries from the stores, regardless of indexes.
func (g *Grid) ReadMatch(ctx context.Context, spaceName string, f Filter, o ReadOptions) ([]Entry, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return nil, err
	}
	es, err := g.readMatch(ctx, &def, f, o)
	return g.ownEntries(ctx, es), err
}

// ReadMatch returns the value of one entry that matches a filter, or ErrNotFound: see
// [Grid.ReadMatch]. ReadOptions.Limit is ignored.
func (s *Space[T]) ReadMatch(ctx context.Context, f Filter, o ReadOptions) (T, error) {
	var v T
	err := s.core().readMatch(ctx, f, o, &v)
	return v, err
}

func (s *spaceCore) readMatch(ctx context.Context, f Filter, o ReadOptions, v any) error {
	if err := s.checkOpen(); err != nil {
		return err
	}
	o.Limit = 1
	es, err := s.g.readMatch(ctx, &s.typed, s.bound(f), o)
	if err != nil {
		return err
	}
	return s.codec.DecodeEntry(es[0], v)
}

// readMatch implements ReadMatch for a resolved space.
func (g *Grid) readMatch(ctx context.Context, def *space.Definition, f Filter, o ReadOptions) ([]Entry, error) {
	wait, err := handle.WaitOf(o.Wait)
	if err != nil {
		return nil, err
	}
	look := func() (es []Entry, err error) {
		for e, err := range g.firstMatches(ctx, def, f, QueryOptions{Limit: max(o.Limit, 1), AllowScan: o.AllowScan}) {
			if err != nil {
				return nil, err
			}
			es = append(es, e)
		}
		return es, nil
	}
	es, err := look()
	switch {
	case err != nil || len(es) > 0:
		return es, handle.WaitError(ctx, wait, err)
	case wait == 0:
		return nil, ErrNotFound
	}
	err = g.handle.EachArrival(ctx, def, f, wait, func() (bool, error) {
		if v := g.localView(def.ID, false); v != nil {
			_ = v.Sync(ctx) // the watch may be ahead of the view; if that stays behind, the next event retries
		}
		es, err = look()
		return len(es) > 0, err
	})
	return es, handle.WaitError(ctx, wait, err)
}
