package postgres

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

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
