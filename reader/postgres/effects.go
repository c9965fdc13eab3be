package postgres

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// triggersQuery lists the enabled triggers on table $1, and those on other tables whose function has
// its name, $2. Bit 1 of tgtype marks a BEFORE trigger.
const triggersQuery = treeQuery + `
SELECT DISTINCT ON (tgname, tgfoid) tgname::text, tgrelid::regclass::text, tgrelid IN (SELECT oid FROM tree), tgtype & 2 <> 0,
	prosrc, CASE WHEN lanname IN ('c', 'internal') THEN split_part(encode(tgargs, 'escape'), E'\\000', 1) ELSE '' END
FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid JOIN pg_language l ON l.oid = prolang
WHERE NOT tgisinternal AND tgenabled IN ('O', 'A') AND (tgrelid IN (SELECT oid FROM tree) OR strpos(lower(prosrc), lower($2)) > 0)
ORDER BY tgname, tgfoid, tgrelid NOT IN (SELECT oid FROM tree), tgrelid`

// cascadesQuery lists the foreign keys of table $1 whose actions change its rows.
const cascadesQuery = `
SELECT conname::text, confrelid::regclass::text, concat_ws(' and ', 'ON DELETE ' || (actions->>confdeltype::text), 'ON UPDATE ' || (actions->>confupdtype::text))
FROM pg_constraint, CAST('{"c": "CASCADE", "n": "SET NULL", "d": "SET DEFAULT"}' AS jsonb) actions
WHERE conrelid = $1 AND contype = 'f' AND conparentid = 0 AND actions ?| ARRAY[confdeltype::text, confupdtype::text] ORDER BY 1`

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

// trigger is a row of triggersQuery.
type trigger struct {
	Name, Table string
	Own, Before bool // it is on the table in question; it runs before the write
	Source      string
	// Argument is the first one of a function in C. The usual ones, such as moddatetime, set that column.
	Argument string
}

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
		if columns := x.columnsSet(t); len(columns) > 0 {
			does = fmt.Sprintf("sets %s in %s", strings.Join(columns, ", "), t)
		} else if x.writesOnlyOtherTables(t) {
			continue
		}
		effect := "the entries do not get what it writes"
		if x.Own {
			effect = "an entry gets that after the sink has written its own row, and not otherwise"
		}
		notes = append(notes, fmt.Sprintf("trigger %s on table %s %s; %s", x.Name, x.Table, does, effect))
	}
	var name, parent, actions string
	rows, err := db.pool.Query(ctx, cascadesQuery, t.codec.Table.OID)
	if err == nil {
		_, err = pgx.ForEachRow(rows, []any{&name, &parent, &actions}, func() error {
			notes = append(notes, fmt.Sprintf("foreign key %s of %s refers to table %s with %s; the entries follow if the grid deletes the parent, and otherwise stay as they are",
				name, t, parent, actions))
			return nil
		})
	}
	if err != nil {
		return nil, fmt.Errorf("read the foreign keys of %s: %w", t, err)
	}
	return notes, nil
}

// triggersOf returns the triggers on a table, and those on others that write to it.
func (db *database) triggersOf(ctx context.Context, t *table) (triggers []trigger, err error) {
	rows, err := db.pool.Query(ctx, triggersQuery, t.codec.Table.OID, t.codec.Table.Name)
	if err == nil {
		triggers, err = pgx.CollectRows(rows, pgx.RowToStructByPos[trigger])
	}
	if err != nil {
		return nil, fmt.Errorf("read the triggers of %s: %w", t, err)
	}
	for i := range triggers {
		triggers[i].Source = sqlComment.ReplaceAllString(triggers[i].Source, " ")
	}
	return slices.DeleteFunc(triggers, func(x trigger) bool { return !x.Own && !slices.Contains(namesIn(writes, x.Source), t.codec.Table.Name) }), nil
}

// columnsSet returns the mapped columns of t that the trigger sets, as far as its source tells.
func (x *trigger) columnsSet(t *table) []string {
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
func (x *trigger) writesOnlyOtherTables(t *table) bool {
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
