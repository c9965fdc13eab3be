package postgres

import (
	"fmt"
	"slices"
	"strings"
)

// loadCommand returns a shell command that imports the rows t of a mapped table that meet a
// condition into its space. It inverts the mapping, so that the sink writes the same values
// back. Its SQL has no single quotes, which the shell would need escaped.
func (l *layout) loadCommand(name, where string) string {
	var fields []layoutColumn
	for _, c := range l.columns {
		if c.source == fromField {
			fields = append(fields, c)
		}
	}
	value := objectOf(fields, 0)
	if all := l.columnOf(fromFields); all != nil {
		value = fmt.Sprintf("coalesce(t.%s, $${}$$) || %s", quote(all.name), value)
	}
	key := "t." + quote(l.keyColumn().name) + "::text"
	if l.keyColumn().typ.name == "bytea" {
		key = l.keyColumn().jsonTerm()
	}
	query := fmt.Sprintf(`SELECT to_json(e.*) FROM (SELECT %s AS "$key", %s AS "$value" FROM %s t WHERE %s) e`, key, value, l.table.quoted(), where)
	return fmt.Sprintf(`psql "$DSN" -Atc '%s' | spacegrid import %s - --format jsonl`, strings.ReplaceAll(query, "'", `'\''`), name)
}

// objectOf returns an SQL expression for the JSON object that holds the fields of columns
// whose paths agree in their first depth steps.
func objectOf(columns []layoutColumn, depth int) string {
	var members []string
	for len(columns) > 0 {
		step := columns[0].path[depth]
		var same, others []layoutColumn
		for _, c := range columns {
			if c.path[depth] == step {
				same = append(same, c)
			} else {
				others = append(others, c)
			}
		}
		var term string
		if whole := slices.IndexFunc(same, func(c layoutColumn) bool { return len(c.path) == depth+1 }); whole >= 0 {
			term = same[whole].jsonTerm()
		} else {
			term = objectOf(same, depth+1)
		}
		if term != "t."+quote(step) {
			term += " AS " + quote(step)
		}
		members, columns = append(members, term), others
	}
	return "(SELECT to_jsonb(v.*) FROM (SELECT " + strings.Join(members, ", ") + ") v)"
}

// jsonTerm returns an SQL expression for a column of the row t, in the JSON form from which
// import makes a value that the column takes unchanged.
func (c *layoutColumn) jsonTerm() string {
	column := "t." + quote(c.name)
	tagged := func(tag, term string) string {
		return fmt.Sprintf(`(SELECT to_jsonb(v.*) FROM (SELECT %s AS %s) v WHERE %s IS NOT NULL)`, term, quote(tag), column)
	}
	switch c.typ.name {
	case "bytea":
		return tagged("$bytes", "replace(encode("+column+", $$base64$$), chr(10), $$$$)")
	case "timestamp with time zone":
		return tagged("$time", column)
	case "numeric": // as text if a float would round it
		return fmt.Sprintf("CASE WHEN %[1]s = %[1]s::float8::numeric AND abs(%[1]s) < 1e15 THEN to_jsonb(%[1]s) ELSE to_jsonb(%[1]s::text) END", column)
	}
	return column
}
