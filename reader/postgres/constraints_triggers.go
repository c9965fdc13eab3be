package postgres

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// The grid never guesses what a trigger does. One is certain only if its whole body assigns the time to columns and returns the
// row. Any other may refuse the writes that fire it, and is listed. The file is pure.

const (
	// clockPattern matches the functions for the current time.
	clockPattern = `(?:(?:pg_catalog\.)?(?:now|clock_timestamp|statement_timestamp|transaction_timestamp)\s*\(\s*\)|(?:current_timestamp|localtimestamp)(?:\s*\([0-6]\))?|current_date)`
	utcPattern   = `'utc'(?:::text)?`
	// timePattern matches them also in UTC, and in the parentheses and casts that a person or the server puts there.
	timePattern  = `(?:` + zonedPattern + `|\(\s*` + zonedPattern + `\s*\))(?:::(?:date|timestamptz|timestamp(?:\([0-6]\))?(?: with(?:out)? time zone)?))?`
	zonedPattern = `(?:` + clockPattern + `(?:\s+at\s+time\s+zone\s+` + utcPattern + `)?|timezone\s*\(\s*` + utcPattern + `\s*,\s*` + clockPattern + `\s*\))`
	stampPattern = `new\.("[^"]+"|[a-z_][a-z0-9_]*)\s*:?=\s*` + timePattern + `\s*;`
	// changePattern matches the comparison of a column, or of the whole row, with what it was.
	changePattern = `\(*(?:old|new)\.(\*|"[^"]+"|\w+) IS DISTINCT FROM (?:old|new)\.(\*|"[^"]+"|\w+)\)*`
)

var (
	stampingBody = regexp.MustCompile(`(?i)^\s*begin\s+(?:` + stampPattern + `\s*)+return\s+new\s*;\s*end\s*;?\s*$`)
	stamp        = regexp.MustCompile(`(?i)` + stampPattern)
	// quotedOrComment lets a comment begin only outside of quotes. One that is nested or not closed stays, and then no pattern matches.
	quotedOrComment = regexp.MustCompile(`'[^']*'|"[^"]*"|--[^\n\r]*|/\*[^*/]*\*/`)
	onChange        = regexp.MustCompile(`^` + changePattern + `(?: (?:AND|OR) ` + changePattern + `)*$`)
)

// stampedColumns returns the columns to which a certain trigger assigns the time, and nil for any other trigger.
func (t *constrainedTable) stampedColumns(x *pgtable.TriggerFacts) (names []string) {
	body := quotedOrComment.ReplaceAllStringFunc(x.Source, func(part string) string {
		if part[0] == '-' || part[0] == '/' {
			return " "
		}
		return part
	})
	types := []string{typeTimestamp, typeTimestamptz}
	switch column, single := strings.CutSuffix(x.Arguments, `\000`); {
	case !x.Replaces || x.Delete || !t.surelyEvaluates(x.When):
	case x.Language == "plpgsql" && stampingBody.MatchString(body):
		names, types = namesIn(stamp, body), append(types, "date")
	case x.Language == "c" && x.Source == "moddatetime" && single && !x.Insert:
		names = []string{column}
	}
	if slices.ContainsFunc(names, func(name string) bool {
		return !slices.Contains(types, t.columns[name].Type) || slices.Contains(t.keyColumns(), name)
	}) {
		return nil
	}
	return names
}

// surelyEvaluates reports whether the condition of a trigger cannot fail. Comparing whole rows does if a type has no equality.
func (t *constrainedTable) surelyEvaluates(when string) bool {
	return when == "" || onChange.MatchString(when) && (!strings.Contains(when, ".*") || !slices.ContainsFunc(t.codec.Table.Columns, func(c pgtable.Column) bool {
		return c.Type.Rule() == "" || strings.TrimSuffix(c.Type.Rule(), "[]") == "json"
	}))
}

// addTrigger notes what a trigger or a rule can touch, and lists it.
func (t *constrainedTable) addTrigger(x *pgtable.TriggerFacts) {
	c := source.Constraint{Name: x.Name, Kind: kindTrigger}
	for event, fires := range map[source.Writes]bool{source.Inserts: x.Insert, source.Updates: x.Update, source.Deletes: x.Delete} {
		if fires {
			c.On |= event
		}
	}
	stamped, what := t.stampedColumns(x), "the BEFORE trigger "+x.Name
	for _, name := range stamped {
		t.stamped[name] = x.Name
	}
	switch {
	case c.On == 0: // it is for TRUNCATE
		return
	case x.Rule:
		c.Kind, c.Unchecked, what = kindRule, "the grid does not know what the rule does", "the rule "+x.Name
	case stamped == nil:
		c.Unchecked = "its function may do more than assign the time to columns"
	}
	if x.Replaces && stamped == nil {
		t.replaced |= c.On
		for event, first := range map[source.Writes]*string{source.Inserts: &t.beforeInsert, source.Deletes: &t.beforeDelete} {
			if c.On&event != 0 && *first == "" {
				*first = fmt.Sprintf("%s has %s", t, what)
			}
		}
	}
	t.effects = append(t.effects, c)
}

// noteLagging finds the tables that the grid's writes may change through a trigger or a rule that is neither certain nor accepted.
func noteLagging(code *pgtable.Code, all map[uint32]*constrainedTable) {
	var written []uint32
	for oid, t := range all {
		if !t.followed() {
			written = append(written, oid)
		}
	}
	found := reachOf(code, written, func(oid uint32, name string) bool {
		t := all[oid]
		if t == nil {
			return false
		}
		named := where(t.effects, func(c *source.Constraint) bool { return c.Name == name })
		return named != nil && (slices.Contains(t.Accept, name) || !slices.ContainsFunc(named, func(c source.Constraint) bool { return c.Unchecked != "" }))
	})
	for oid, t := range all {
		if writer := found.writerOf(oid); writer != "" {
			t.lagging = fmt.Sprintf("%s may write %s, whose entries get that only later", writer, t)
		}
	}
}

// laggingRows returns a constraint for the writes whose row may be gone, or have other values than the entry from which they start.
func (t *constrainedTable) laggingRows() []source.Constraint {
	if t.lagging == "" {
		return nil
	}
	return []source.Constraint{{Name: t.Space + "_rows", Kind: kindTrigger, On: source.Updates | source.Deletes, Partial: t.lagging}}
}

// markLagging makes a constraint Partial if it depends on more than one written value, and the entries may lack the others.
func (t *constrainedTable) markLagging(c *source.Constraint) {
	spans := slices.Contains([]string{source.KindPrimaryKey, space.Unique.String(), space.ForeignKey.String(), kindExclusion}, c.Kind)
	computes := slices.Contains([]string{space.Check.String(), kindIndex, kindPartition}, c.Kind)
	if t.lagging != "" && (spans || computes && len(c.Fields) != 1) {
		c.Partial, c.NullPasses = cmp.Or(c.Partial, t.lagging), false
	}
}
