package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

const (
	// A function is named once its sample has minSpanRuns, and minSpanPercent of those have spanned groups.
	minSpanRuns    = 3
	minSpanPercent = 10
	// maxSpanFindings limits the functions that are named.
	maxSpanFindings = 10

	spanCheck  = "commits"
	spanAdvice = "a commit across groups takes two phases; give the keys of a transaction one {tag} or routing field, " +
		"draw new ones with NewUUID or NextID, or keep fewer groups"
)

// inquireSpans returns the findings of checkSpans for the grid.
func (a *app) inquireSpans(ctx context.Context) []finding {
	var units map[string]unitload.Signal
	err := a.WithGrid(ctx, func(ctx context.Context, g *grid.Grid) (err error) {
		units, err = unitload.All(ctx, g)
		return err
	})
	if err != nil {
		return []finding{{spanCheck, foundWarning, "it is unknown which span groups: " + err.Error()}}
	}
	return checkSpans(units)
}

// checkSpans names the functions of units whose commits often span raft groups, those with the most such commits first. There is
// no finding until a function has run often enough.
func checkSpans(units map[string]unitload.Signal) (found []finding) {
	type function struct {
		unit string
		*dispatch.Function
	}
	var spanning []function
	sampled := false
	for _, unit := range slices.Sorted(maps.Keys(units)) {
		for i := range units[unit].Functions {
			if f := &units[unit].Functions[i]; f.Spans.Runs >= minSpanRuns {
				if sampled = true; 100*f.Spans.Across >= minSpanPercent*f.Spans.Runs {
					spanning = append(spanning, function{unit, f})
				}
			}
		}
	}
	switch {
	case !sampled:
		return nil
	case len(spanning) == 0:
		return []finding{{spanCheck, foundOK, "those of the units' functions mostly stay in one group"}}
	}

	slices.SortStableFunc(spanning, func(a, b function) int { return cmp.Compare(b.Spans.Across, a.Spans.Across) })
	for _, f := range spanning[:min(len(spanning), maxSpanFindings)] {
		found = append(found, finding{spanCheck, foundWarning, describeSpans(f.unit, f.Function)})
	}
	advice := spanAdvice
	if more := len(spanning) - maxSpanFindings; more > 0 {
		advice = fmt.Sprintf("so do those of %d more functions; %s", more, advice)
	}
	return append(found, finding{spanCheck, foundWarning, advice})
}

func describeSpans(unit string, f *dispatch.Function) string {
	s := f.Spans
	percent := func(n uint64) int { return scale.Percent(int64(n), int64(s.Runs)) }
	spaces := slices.SortedFunc(maps.Keys(s.Spaces), func(a, b string) int { return cmp.Or(cmp.Compare(s.Spaces[b], s.Spaces[a]), cmp.Compare(a, b)) })
	for i, name := range spaces {
		spaces[i] = fmt.Sprintf("%s (%d%%)", name, percent(s.Spaces[name]))
	}
	return fmt.Sprintf("%s %s of unit %s spans groups in %d%% of its runs, because of %s", f.Kind, f.Name, unit, percent(s.Across), strings.Join(spaces, ", "))
}
