package postgres

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// maxInserts bounds the INSERT clauses of one statement.
const maxInserts = 16

// existingRows is what a rowSet of an existing table holds besides the values.
//
// A row may leave columns out, which then keep their value or get their default. Each row has a
// mask for that, with '1' for a column that it sets and '0' for one that it leaves out. The masks
// are the last array of rowSet.rows.
type existingRows struct {
	writtenKeys, removedKeys [][]byte
	// patterns are the distinct masks as LIKE patterns, with '_' for columns without a default. Only
	// omitting a column gives its default, so each pattern needs an INSERT of its own.
	patterns map[string]struct{}
}

// addExistingRow is addRow for an existing table.
func (set *rowSet) addExistingRow(r *row) *fault {
	keyRow, err := set.existing.codec.KeyRow(r.entry.Key)
	if err != nil {
		return &fault{set.keyColumn().name, err.Error()}
	}
	mask, pattern := bytes.Repeat([]byte("1"), len(set.columns)), bytes.Repeat([]byte("_"), len(set.columns))
	for i := range set.columns {
		c := &set.columns[i]
		text, omitted, why := set.columnText(c, r, keyRow)
		if why != nil {
			return why
		}
		if set.rows[i].addText(text); omitted {
			mask[i] = '0'
		}
		if c.catalog.Default {
			pattern[i] = mask[i]
		}
	}
	set.rows[len(set.columns)].addBytes(mask)
	set.patterns[string(pattern)] = struct{}{}
	set.writtenKeys = append(set.writtenKeys, r.entry.Key)
	return nil
}

// columnText returns the text form of a column of an existing table, which is nil for NULL, or that the row leaves it out.
func (l *layout) columnText(c *layoutColumn, r *row, keyRow [][]byte) (text []byte, omitted bool, why *fault) {
	x, value := l.existing, c.value(r)
	switch {
	case c.source == fromKey:
		if text = orEmpty(keyRow[x.codec.Position(c.name)]); !c.agrees(text, value) {
			return nil, false, &fault{c.name, "the field differs from the entry's key"}
		}
		return text, false, nil
	case c.source == fromField && r.entry.Kind != space.KindFields:
		return nil, false, &fault{c.name, "the entry is opaque bytes and has no fields"}
	case value == nil:
		return nil, c.catalog.Default || len(x.mapping.Columns) == 0 && !x.ofReader, nil
	case msgp.KindOf(value) == msgp.Nil:
		return nil, false, nil
	}
	text, err := c.catalog.Type.AppendText([]byte{}, value)
	if err != nil {
		return nil, false, &fault{c.name, err.Error()}
	}
	return text, false, nil
}

// value returns the encoded value for a column of an existing table, or nil if the entry has none.
// For a key column it is the field of that name.
func (c *layoutColumn) value(r *row) []byte {
	e := &r.entry
	switch c.source {
	case fromPartition:
		return msgp.AppendUint(nil, uint64(r.partition))
	case fromVersion:
		return msgp.AppendUint(nil, uint64(e.Version))
	case fromOrder:
		return msgp.AppendUint(nil, e.Order)
	case fromDeadline:
		return msgp.AppendInt(nil, int64(e.Deadline))
	case fromAttempts:
		return msgp.AppendInt(nil, int64(e.Attempts))
	case fromKind:
		return msgp.AppendUint(nil, uint64(e.Kind))
	case fromValue:
		return msgp.AppendBytes(nil, e.Value)
	}
	if e.Kind != space.KindFields || c.source == fromKey && c.path == nil {
		return nil
	}
	value := e.Value
	for _, step := range c.path {
		value, _ = msgp.Field(value, step)
	}
	return value
}

// agrees reports whether a field is absent, or says the same as the text form from the key.
func (c *layoutColumn) agrees(text, field []byte) bool {
	if field == nil || msgp.KindOf(field) == msgp.Nil {
		return true
	}
	t := c.catalog.Type
	given, err := t.AppendText([]byte{}, field)
	if err != nil || bytes.Equal(given, text) {
		return err == nil
	}
	fromKey, _ := t.AppendValue(nil, text)
	fromField, err := t.AppendValue(nil, given)
	return err == nil && bytes.Equal(fromKey, fromField)
}

// upsertExisting updates the rows that exist and inserts the others.
func (set *rowSet) upsertExisting(s *session) error {
	for patterns := range slices.Chunk(slices.Sorted(maps.Keys(set.patterns)), maxInserts) {
		// The text depends on the rows, so the statement is not prepared.
		result := s.tx.Conn().PgConn().ExecParams(s.ctx, set.upsertStatement(patterns), parameters(set.rows), nil, allBinary, nil).Read()
		if result.Err != nil {
			return result.Err
		}
		counts := result.Rows[0]
		// Only an ordered writer knows of triggers, and it writes whole rows only in a resync.
		if len(counts) > 0 && string(counts[0]) != "0" && slices.ContainsFunc(s.layouts(), func(l *layout) bool { return l.traits.triggers }) {
			s.w.overwrote.Store(true)
		}
		if len(counts) > 1 && !bytes.Equal(counts[0], counts[1]) {
			if err := s.skipped(set.layout, set.skips, verbUpdate, nil); err != nil {
				return err
			}
		}
	}
	exact := set.existing.spelling == spellingExact
	if exact && !set.skips.triggers {
		return nil
	}
	stored, err := set.storedAs(s, set.writtenKeys)
	switch {
	case err != nil || len(stored) == len(set.writtenKeys):
		return err
	case exact:
		return s.skipped(set.layout, set.skips, verbInsert, nil)
	}
	return &fault{set.keyColumn().name, "the key is not spelled as PostgreSQL prints it"}
}

// upsertStatement returns the statement that writes the rows with the given patterns.
//
// INSERT … ON CONFLICT would not do: for a row that exists it still checks NOT NULL on the columns
// that are left out, draws from sequences and fires insert triggers. The UPDATE and the INSERTs here
// share a snapshot, so a row that another client inserts meanwhile is a unique violation, which is
// retried. Rows that would not change are not updated. The result has the number of updated rows, and
// if the table may skip some, the number of those that differed.
func (set *rowSet) upsertStatement(patterns []string) string {
	l := set.layout
	var assignments, differs []string
	for i, c := range l.columns {
		if name := quote(c.name); !l.isKey(i) && !c.catalog.AlwaysIdentity {
			assignments = append(assignments, fmt.Sprintf("%s = CASE WHEN %s THEN w.%[1]s ELSE t.%[1]s END", name, l.sets(i)))
			differs = append(differs, l.sets(i)+" AND "+c.differsFrom("w."+name))
		}
	}
	table, sameKey, sql := l.table.quoted(), l.sameKey("t"), l.wanted()
	last := " SELECT"
	if len(assignments) > 0 {
		due := fmt.Sprintf("%s AND grid_mask LIKE ANY ('{%s}') AND (%s)", sameKey, strings.Join(patterns, ","), strings.Join(differs, " OR "))
		sql += fmt.Sprintf(", grid_updated AS (UPDATE %s t SET %s FROM grid_wanted w WHERE %s RETURNING 1)", table, strings.Join(assignments, ", "), due)
		if last += " count(*)"; set.skips.possible() {
			last += fmt.Sprintf(", (SELECT count(*) FROM %s t, grid_wanted w WHERE %s)", table, due)
		}
		last += " FROM grid_updated" // runs the update first, which may free unique values
	}
	for n, pattern := range patterns {
		var names []string
		for i, c := range l.columns {
			if pattern[i] != '0' {
				names = append(names, c.name)
			}
		}
		sql += fmt.Sprintf(`, grid_inserted%d AS (INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %[3]s FROM grid_wanted w
			WHERE grid_mask LIKE '%[4]s' AND NOT EXISTS (SELECT FROM %[2]s t WHERE %[5]s))`, n, table, quoteList(names), pattern, sameKey)
	}
	return sql + last
}

// differsFrom returns the SQL condition under which assigning value would change the column in the row t. It compares
// text forms, because not every type has an equality. Numbers and times are first rounded as the column would.
func (c *layoutColumn) differsFrom(value string) string {
	if t := c.catalog.Type; t.Modifier >= 0 && (strings.HasPrefix(t.Cast, "numeric") || strings.HasPrefix(t.Cast, "time")) {
		value += "::" + t.Name
	}
	return "t." + quote(c.name) + `::text COLLATE "C" IS DISTINCT FROM ` + value + "::text"
}

// sets returns the SQL condition under which the wanted row w sets a column.
func (l *layout) sets(column int) string {
	if l.existing == nil {
		return "true"
	}
	return fmt.Sprintf("substr(w.grid_mask, %d, 1) = '1'", column+1)
}

// sameKey returns the SQL condition under which a row of the table has the key of the wanted row w.
// The cast is for a domain over an enum, which has no equality of its own.
func (l *layout) sameKey(alias string) string {
	terms := make([]string, len(l.keys))
	for i, k := range l.keys {
		terms[i] = fmt.Sprintf("%s.%s%s = w.%[2]s", alias, quote(l.columns[k].name), l.columns[k].typ.cast)
	}
	return strings.Join(terms, " AND ")
}
