package grid

import (
	"cmp"
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Page is one page of a query's results: its Values, and the cursor Next for [QueryOptions].After, which
// is empty after the last page. A cursor is URL-safe, does not expire, and is valid on every member and
// port. It contains the key and the sort value of the last entry.
type Page[T any] = typed.Page[T]

// QueryPage returns one page of the values that match a filter, in the order of [QueryOptions].OrderBy:
//
//	page, err := orders.QueryPage(ctx, grid.Template{"user": "ada"}, grid.QueryOptions{OrderBy: "-at", Limit: 10})
//
// A page has up to Limit entries (default 100, at most 10,000), and ends early at 4 MiB. Each page reads
// the current entries. Over all pages, an entry that keeps its sort value and matches throughout is
// returned exactly once. Ties, and all entries if there is no OrderBy, have an arbitrary but fixed order,
// which within a partition is that of the first writes.
//
// The cost follows the size of the page if there is an ordered index whose last field is the sort field,
// and the filter fixes its other fields. Otherwise all matches are sorted, and a partition that has more
// than the space's scan limit fails with ErrScanRefused, unless AllowScan is set. With Archive or
// Consistent, every page reads all matches.
//
// A cursor of another space or order is ErrInvalid, and so is any call below [space.LevelStructures].
func (s *Space[T]) QueryPage(ctx context.Context, f Filter, o QueryOptions) (Page[T], error) {
	c := s.core()
	page, err := c.queryPage(ctx, f, o)
	return typed.DecodePage[T](&c.codec, page, err)
}

func (s *spaceCore) queryPage(ctx context.Context, f Filter, o QueryOptions) (Page[Entry], error) {
	if err := s.checkOpen(); err != nil {
		return Page[Entry]{}, err
	}
	return s.g.queryPage(ctx, &s.typed, s.boundFor(f, o), s.storedOptions(o))
}

// QueryPage returns one page of the entries of a space that match a filter: see [Space.QueryPage].
func (g *Grid) QueryPage(ctx context.Context, spaceName string, f Filter, o QueryOptions) (Page[Entry], error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return Page[Entry]{}, err
	}
	page, err := g.queryPage(ctx, &def, f, o)
	page.Values = g.ownEntries(ctx, page.Values)
	return page, err
}

// QueryPage is [Space.QueryPage] in the memory of the view. It scans if no index applies. Archive and
// Consistent are ErrInvalid.
func (v *View[T]) QueryPage(ctx context.Context, f Filter, o QueryOptions) (Page[T], error) {
	c := v.core()
	page, err := c.queryPage(ctx, f, o)
	return typed.DecodePage[T](&c.space.codec, page, err)
}

func (v *viewCore) queryPage(ctx context.Context, f Filter, o QueryOptions) (Page[Entry], error) {
	if o.Archive || o.Consistent {
		return Page[Entry]{}, &space.Error{Code: space.CodeInvalid, Detail: "a view has no archive and no snapshots", Hint: "query View.Space instead"}
	}
	if err := v.check(ctx); err != nil {
		return Page[Entry]{}, err
	}
	s := v.space
	template, condition, err := filterFor(&s.typed, s.boundFor(f, o))
	if err != nil {
		return Page[Entry]{}, err
	}
	return s.g.handle.QueryPage(ctx, &s.typed, template, condition, s.storedOptions(o), s.g.viewRanker(v.view, v.consistency))
}

func (g *Grid) queryPage(ctx context.Context, def *space.Definition, f Filter, o QueryOptions) (Page[Entry], error) {
	template, condition, err := filterFor(def, f)
	if err != nil {
		return Page[Entry]{}, err
	}
	return g.handle.QueryPage(ctx, def, template, condition, o, g.viewRanker(g.localView(def.ID, o.Local), view.Consistency{}))
}

// QueryWarning returns a warning if a query compares or sorts a field that holds numbers as text and is not
// declared as a decimal, compares undeclared text with a time, or orders a column without its collation. Otherwise it
// returns "". sorted are its OrderBy, or the fields that an aggregate ranks. It
// judges by a few entries, which it reads at most once a minute. Queries log the same warning, once.
func (g *Grid) QueryWarning(ctx context.Context, spaceName string, f Filter, sorted ...string) string {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return ""
	}
	template, condition, _ := filterFor(&def, f) // the query reports an error
	return g.handle.NumericTextWarning(ctx, def.ID, template, condition, append(declared.NumberPaths(template), sorted...)...)
}

// viewRanker returns what ranks the entries of a view whose keys the user may read, or nil if v is nil.
func (g *Grid) viewRanker(v *view.View, c view.Consistency) handle.Ranker {
	if v == nil {
		return nil
	}
	return func(ctx context.Context, ranking *space.Ranking, template, condition []byte) error {
		var who *access.Who
		if g.gate != nil {
			who = access.From(ctx)
		}
		filter, err := space.NewFilter(template, condition)
		if err := cmp.Or(err, who.Check(access.Need{Right: access.Read, Name: v.Name(), Some: true})); err != nil {
			return err
		}
		return viewError(v.Rank(ctx, ranking, &filter, c, func(key []byte) bool {
			return who.May(access.Need{Right: access.Read, Name: v.Name(), Key: key}) == nil
		}))
	}
}
