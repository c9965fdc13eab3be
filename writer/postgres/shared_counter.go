package postgres

import (
	"bytes"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
)

// A counter gets the difference that an update makes, instead of its value. That happens once, because the watermark commits
// with it. Additions commute, so they need no comparison. The bounds are checked instead, on the locked row with all
// accepted steps so far. This file is pure.

// counterRole says what a column of a shared table has to do with its counters.
type counterRole uint8

const (
	roleNone counterRole = iota
	roleCounter
	roleLimit // a bound compares a counter with it
)

// bindCounters gives the columns their roles. A counter that is renamed must not be overwritten, so the sink then waits.
func (l *layout) bindCounters(wrong *problemList) {
	m := l.existing.mapping
	set, _ := counter.NewSet(m.counters, m.bounds) // Mapping.layout has checked it
	assign := func(name string, role counterRole) {
		if at := l.columnNamed(name); at >= 0 && l.columns[at].catalog.Type.IsExactNumber() {
			l.columns[at].role = role
			return
		}
		wrong.add("counters or bounds lists "+name+", which is no column of an integer or numeric type",
			"correct the setting with spacegrid reader alter, or give the column its name and its type back")
	}
	l.existing.bounds = set.Bounds()
	for i := range l.existing.bounds {
		for _, name := range l.existing.bounds[i].Columns() {
			if !slices.Contains(m.counters, name) {
				assign(name, roleLimit)
			}
		}
	}
	for _, name := range m.counters {
		assign(name, roleCounter)
	}
}

// columnNamed returns the position of a column, or -1.
func (l *layout) columnNamed(name string) int {
	for i := range l.columns {
		if l.columns[i].name == name {
			return i
		}
	}
	return -1
}

// changesOnlyCounters returns step.onlyAdds.
func (s *step) changesOnlyCounters(migratingColumns func(*step) []columnrule.Column) (adds bool) {
	if s.kind != stepUpdate || s.layout.existing.mapping.counters == nil {
		return false
	}
	migrating := migratingColumns(s)
	for i := range s.layout.columns {
		c := &s.layout.columns[i]
		if c.source != fromField {
			continue
		}
		switch before, after := fieldOf(s.before, c, migrating), fieldOf(s.change.Value, c, migrating); {
		case bytes.Equal(before, after):
		case c.role == roleCounter:
			adds = true
		case !c.same(before, after):
			return false
		}
	}
	return adds
}

// addsNothing reports whether a step of a table with counters leaves its entry as it is, as additions that sum to 0 do.
func (s *step) addsNothing() bool {
	return s.kind == stepUpdate && s.layout.existing.mapping.counters != nil && s.change.Deadline == space.Never && bytes.Equal(s.before, s.change.Value)
}

// added returns the value of a counter after a change from before to after. If one of them is no finite number, the
// statement is refused, or the value stays as it is.
func added(value, before, after []byte) []byte {
	if difference, ok := counter.Difference(before, after); ok {
		if sum := counter.Add(value, difference); sum != nil {
			return sum
		}
	}
	return value
}

// brokenBound describes the first bound that keeps a step from being written, or returns "".
func (r *sharedRow) brokenBound(s *step, after *sharedRow) string {
	if after.accepted != s || after.values == nil {
		return ""
	}
	l := s.layout
	for i := range l.existing.bounds {
		if b := &l.existing.bounds[i]; b.Refuses(l.counterRow(r.values), l.counterRow(after.values)) {
			return "it would break the bound " + b.Text
		}
	}
	return ""
}

func (l *layout) counterRow(values [][]byte) counter.Row {
	if values == nil {
		return nil
	}
	return func(column string) []byte { return values[l.columnNamed(column)] }
}

// differenceText returns what a change adds to a counter.
func (c *layoutColumn) differenceText(before, after []byte) ([]byte, *fault) {
	difference, ok := counter.Difference(before, after)
	if !ok {
		return nil, &fault{c.name, "the column is a counter, and its value before or after the write is not a finite number"}
	}
	return difference.Append(nil), nil
}

// sumOfTexts adds a difference to a value or to another difference, which nil counts as 0. As in PostgreSQL, a value that is
// not finite stays as it is.
func sumOfTexts(value, difference []byte) []byte {
	if value == nil {
		return difference
	}
	x, _ := decimal.Parse(value) // both are the text forms of numbers
	y, _ := decimal.Parse(difference)
	sum, err := x.Add(y)
	if err != nil {
		return value
	}
	return sum.Append(nil)
}
