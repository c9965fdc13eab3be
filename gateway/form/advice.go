package form

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// adviceSample is how many entries Advice reads.
const adviceSample = 8

// Advice says what to write in place of a condition that has found nothing because it uses `contains` on
// text or has a path into a list. A space that declares its fields refuses these; for others, Advice
// checks the condition against the types in a few entries. It returns "" if it has no advice or the
// entries cannot be read, and reads none for a condition without `contains` or a dotted path.
func (f *Filter) Advice(ctx context.Context, g *grid.Grid, spaceName string) string {
	p, err := predicate.Parse(f.Where, f.Args...)
	dotted := func(path string) bool { return strings.Contains(path, ".") }
	if err != nil || !strings.Contains(p.String(), " contains ") && !slices.ContainsFunc(p.Paths(), dotted) {
		return ""
	}
	for e, err := range g.Query(ctx, spaceName, nil, grid.QueryOptions{Limit: adviceSample, Local: true}) {
		if err != nil || e.Kind != grid.Fields {
			continue
		}
		unfit := p.Check(func(path string) (predicate.Type, bool) { return sampledType(e.Value, path) })
		if why, ok := errors.AsType[*predicate.Error](unfit); ok {
			return why.Detail + "; " + why.Hint
		}
	}
	return ""
}

// sampledType returns the type at a path if it is text or a list, and false if the path leads into a list.
func sampledType(value []byte, path string) (predicate.Type, bool) {
	steps, _ := predicate.SplitPath(path)
	for _, step := range steps {
		if msgp.KindOf(value) == msgp.Array {
			return predicate.Any, false
		}
		value, _ = msgp.Field(value, step)
	}
	switch msgp.KindOf(value) {
	case msgp.String:
		return predicate.String, true
	case msgp.Array:
		return predicate.List, true
	}
	return predicate.Any, true
}
