package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// fieldsNamed bounds the fields of an entry that a hint lists.
const fieldsNamed = 20

// matches is a search on the command line. It says what its entries alone do not: that
// there are more, or why there are none.
type matches struct {
	g         *grid.Grid
	space     string
	flags     *filterFlags
	limit     int
	allowScan bool
}

// none returns the error of a search that has brought no entry.
func (m matches) none(ctx context.Context, err error) error {
	if !errors.Is(err, grid.ErrNotFound) {
		return err
	}
	refusal := &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("nothing matches in space %q", m.space), Hint: m.misspelt(ctx)}
	if f, err := m.flags.parse(); err == nil && refusal.Hint == "" {
		refusal.Hint = m.g.QueryWarning(ctx, m.space, f)
	}
	if def, err := m.g.Describe(ctx, m.space); err == nil && def.Group != "" && refusal.Hint == "" {
		refusal.Hint = fmt.Sprintf("entries with the same %s are handed out one at a time, the oldest first", def.Group)
	}
	return refusal
}

// misspelt names a field of the filter that no entry has, or returns "". Of a space that
// declares its fields such a filter was refused.
func (m matches) misspelt(ctx context.Context) string {
	def, err := m.g.Describe(ctx, m.space)
	if err != nil || def.ListsFields() || def.Archives() {
		return ""
	}
	if f, err := m.flags.form(); err == nil {
		if advice := f.Advice(ctx, m.g, m.space); advice != "" {
			return advice
		}
	}
	some, err := m.g.ReadMatch(ctx, m.space, nil, grid.ReadOptions{})
	if err != nil || some[0].Kind != grid.Fields {
		return ""
	}
	for _, steps := range m.paths() {
		quoted := make([]string, len(steps))
		for i, step := range steps {
			quoted[i] = `"` + strings.ReplaceAll(step, `"`, `""`) + `"`
		}
		has := grid.Where(strings.Join(quoted, ".") + " is not null")
		if _, err := m.g.ReadMatch(ctx, m.space, has, grid.ReadOptions{AllowScan: m.allowScan}); !errors.Is(err, grid.ErrNotFound) {
			continue
		}
		var names []string
		for name := range msgp.EachField(some[0].Value) {
			names = append(names, string(name))
		}
		if slices.Sort(names); len(names) > fieldsNamed {
			names = append(names[:fieldsNamed], "…")
		}
		return fmt.Sprintf("no entry has a field %s; one has the fields %s", strings.Join(steps, "."), strings.Join(names, ", "))
	}
	return ""
}

// paths returns the fields that the filter names, each as the steps to it.
func (m matches) paths() (paths [][]string) {
	f, err := m.flags.form()
	if err != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(f.Template)) {
		paths = append(paths, []string{name})
	}
	if p, err := form.ParseCondition(f.Where, f.Args); err == nil {
		for _, path := range p.Paths() {
			if steps, err := predicate.SplitPath(path); err == nil {
				paths = append(paths, steps)
			}
		}
	}
	return paths
}

// noteMore says so if entries match beyond the n that were taken, claimed or changed. A
// worker that takes or claims one at a time expects that.
func (a *app) noteMore(ctx context.Context, m matches, n int, changed []grid.Entry) {
	f, err := m.flags.parse()
	switch {
	case err != nil, m.limit <= 1 && changed == nil, !form.More(ctx, m.g, m.space, f, m.allowScan, changed):
	case n >= m.limit:
		a.Notef("more entries match: --limit is %d", max(m.limit, 1))
	default:
		a.Notef("more entries match than one request can return")
	}
}
