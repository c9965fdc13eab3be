package postgres

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// Parts of the patterns that find writes in the source of a trigger's function. They cannot see into
// dynamic SQL, or into the functions that it calls.
const (
	namePattern   = `("[^"]+"|[\w$]+)`
	targetPattern = `\s+(?:only\s+)?(?:(?:"[^"]+"|[\w$]+)\.)?` + namePattern
)

var (
	sqlComment = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?\*/`)
	// assignsNew matches NEW.column as the target of an assignment, which is at the start of a statement, or of INTO.
	assignsNew = regexp.MustCompile(`(?i)(?:;|\b(?:begin|then|else|loop)\b)\s*new\.` + namePattern + `\s*:?=|\binto\s+(?:strict\s+)?new\.` + namePattern)
	writes     = regexp.MustCompile(`(?i)\b(?:insert\s+into|update|delete\s+from|merge\s+into)` + targetPattern)
	updates    = regexp.MustCompile(`(?is)\bupdate` + targetPattern + `(?:\s+as)?(?:\s+\w+)??\s+set\s(.*?)(?:\bwhere\b|;|$)`)
	setsColumn = regexp.MustCompile(`(?:^|,)\s*` + namePattern + `\s*=`)

	indirectStatement = regexp.MustCompile(`(?i)\b(?:execute|perform|call)\b`)
)

// notesOn names the triggers and cascades that change rows of a table that the grid owns, without the
// grid seeing it. In a followed table, their effects are followed like any other.
func (db *database) notesOn(ctx context.Context, t *table) (notes []string, err error) {
	if t.followed() {
		return nil, nil
	}
	triggers, err := db.triggersOf(ctx, t)
	if err != nil {
		return nil, err
	}
	for _, x := range triggers {
		does := "may change rows of " + t.String()
		if columns := t.columnsSetBy(&x); len(columns) > 0 {
			does = fmt.Sprintf("sets %s in %s", strings.Join(columns, ", "), t)
		} else if writesOnlyOtherTables(&x, t) {
			continue
		}
		effect := "the entries do not get what it writes"
		if x.Own {
			effect = "an entry gets that after the sink has written its own row, and not otherwise"
		}
		notes = append(notes, fmt.Sprintf("trigger %s on table %s %s; %s", x.Name, x.Table, does, effect))
	}

	keys, err := pgtable.ForeignKeysFrom(ctx, db.pool, t.codec.Table.OID)
	if err != nil {
		return nil, fmt.Errorf("read the foreign keys of %s: %w", t, err)
	}
	slices.SortFunc(keys, func(a, b pgtable.ForeignKeyFacts) int { return strings.Compare(a.Name, b.Name) })
	for _, k := range keys {
		var actions []string
		if k.OnDelete.Changes() {
			actions = append(actions, "ON DELETE "+k.OnDelete.SQL())
		}
		if k.OnUpdate.Changes() {
			actions = append(actions, "ON UPDATE "+k.OnUpdate.SQL())
		}
		if actions != nil && !k.Copy {
			notes = append(notes, fmt.Sprintf("foreign key %s of %s refers to table %s with %s; the entries follow if the grid deletes the parent, and otherwise stay as they are",
				k.Name, t, k.ParentSQL, strings.Join(actions, " and ")))
		}
	}
	return notes, nil
}

// triggersOf returns the triggers on a table, and those on others that write to it.
func (db *database) triggersOf(ctx context.Context, t *table) ([]pgtable.Trigger, error) {
	triggers, err := t.codec.Table.ReadTriggers(ctx, db.pool)
	if err != nil {
		return nil, fmt.Errorf("read the triggers of %s: %w", t, err)
	}
	for i := range triggers {
		triggers[i].Source = sqlComment.ReplaceAllString(triggers[i].Source, " ")
	}
	return slices.DeleteFunc(triggers, func(x pgtable.Trigger) bool {
		return !x.Own && !slices.Contains(namesIn(writes, x.Source), t.codec.Table.Name)
	}), nil
}

// columnsSetBy returns the mapped columns that a trigger sets, as far as its source tells.
func (t *table) columnsSetBy(x *pgtable.Trigger) []string {
	var names []string
	if x.Own && x.Before {
		names = append(namesIn(assignsNew, x.Source), x.Argument)
	}
	for _, match := range updates.FindAllStringSubmatch(x.Source, -1) {
		if unquoted(match[1]) == t.codec.Table.Name {
			names = append(names, namesIn(setsColumn, match[2])...)
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return t.codec.Position(name) < 0 })
}

// writesOnlyOtherTables reports whether the trigger is like one that keeps an audit trail: it runs after the write, names
// the tables that it writes, and has no statement whose effect its source does not show.
func writesOnlyOtherTables(x *pgtable.Trigger, t *table) bool {
	written := namesIn(writes, x.Source)
	return !x.Before && len(written) > 0 && !slices.Contains(written, t.codec.Table.Name) && !indirectStatement.MatchString(x.Source)
}

// namesIn returns the identifier that each match of a pattern captures.
func namesIn(pattern *regexp.Regexp, text string) (names []string) {
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		names = append(names, unquoted(strings.Join(match[1:], "")))
	}
	return names
}

func unquoted(name string) string {
	if strings.HasPrefix(name, `"`) {
		return strings.Trim(name, `"`)
	}
	return strings.ToLower(name)
}
