package postgres

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// maxPrepared bounds the statements that a writer prepares. There is one for each set of columns that a table's rows
// are written with, and further ones are parsed each time.
const maxPrepared = 256

type verb uint8

const (
	verbInsert verb = iota
	verbUpdate
	verbOverwrite // an update of all fields, which leaves a row alone that has their values
	verbDelete
	verbCompare // writes nothing, and returns the rows that an update would change
)

// statement writes rows of one existing table that have the same mask, or is a call.
type statement struct {
	step *step // of the first row; may be nil for a call
	verb verb
	rows []*rowValues
	call func() error
}

// What a row's value is to its column.
const (
	setsColumn     = 1
	addsToColumn   = 2 // the value is a difference, for a counter
	comparesColumn = 3 // it sets the column, and the row should have rowValues.replaced
)

// rowValues is the text forms of some columns of a row.
type rowValues struct {
	step     *step
	mask     []byte   // for each column of the layout: 0, or what its value is to it
	values   [][]byte // nil is NULL
	replaced [][]byte // nil unless the mask has comparesColumn
}

func newRowValues(s *step) *rowValues {
	return &rowValues{step: s, mask: make([]byte, len(s.layout.columns)), values: make([][]byte, len(s.layout.columns))}
}

// verb returns how a row that exists is written.
func (r *rowValues) verb() verb {
	if r.step.kind == stepUpdate {
		return verbUpdate
	}
	return verbOverwrite
}

// overlay takes over the values of a later update.
func (r *rowValues) overlay(later *rowValues) {
	for i, set := range later.mask {
		switch {
		case set == addsToColumn && r.mask[i] != 0:
			r.values[i] = sumOfTexts(r.values[i], later.values[i])
		case set == 0:
		case r.mask[i] == comparesColumn, set == comparesColumn && r.mask[i] != 0: // the row has what the earlier one replaces
			r.values[i] = later.values[i]
		case set == comparesColumn:
			r.compare(i, later.replaced[i])
			fallthrough
		default:
			r.mask[i], r.values[i] = set, later.values[i]
		}
	}
}

// compare makes the update of a column compare the row with the text that it replaces.
func (r *rowValues) compare(column int, replaced []byte) {
	if r.replaced == nil {
		r.replaced = make([][]byte, len(r.values))
	}
	r.mask[column], r.replaced[column] = comparesColumn, replaced
}

// encode returns the key and the columns that a step writes: those that have changed, or all that the entry gives.
func (l *layout) encode(s *step, inserts bool) (*rowValues, *fault) {
	if kind := s.change.Kind; kind.IsStructure() {
		return nil, &fault{"", "the entry is a " + structure.Kind(kind).String() + ", which no row can hold (keep structures in a space without a mapping)"}
	}
	after, values := rowOf(&s.item), newRowValues(s)
	before := row{entry: space.Entry{Kind: space.KindFields, Value: s.before}}
	keyRow, err := l.existing.codec.KeyRow(after.entry.Key)
	if err != nil {
		return nil, &fault{l.keyColumn().name, err.Error()}
	}
	for i := range l.columns {
		c := &l.columns[i]
		if s.kind == stepUpdate && c.source == fromField && after.entry.Kind == space.KindFields && bytes.Equal(c.value(&before), c.value(&after)) {
			continue
		}
		text, omitted, why := l.columnText(c, &after, keyRow)
		switch {
		case why != nil:
			return nil, why
		case l.isKey(i):
		case c.role == roleCounter && s.before != nil && !inserts:
			if values.values[i], why = c.differenceText(c.value(&before), c.value(&after)); why != nil {
				return nil, why
			}
			values.mask[i] = addsToColumn
			continue
		case omitted && (c.catalog.Default || !inserts), !inserts && (c.catalog.AlwaysIdentity || l.onlySQLWrites(c)), s.kind == stepUpdate && c.source == fromKey:
			continue
		}
		values.mask[i], values.values[i] = setsColumn, text
	}
	return values, nil
}

// encodeKey returns the columns that an entry's key names, or nil if no row can have it.
func (l *layout) encodeKey(s *step) *rowValues {
	codec, values := l.existing.codec, newRowValues(s)
	keyRow, err := codec.KeyRow(s.change.Key)
	if err != nil {
		return nil
	}
	for i := range l.columns {
		if c := &l.columns[i]; c.source == fromKey {
			values.mask[i], values.values[i] = setsColumn, orEmpty(keyRow[codec.Position(c.name)])
		}
	}
	return values
}

// relationOf returns a FROM item without an alias that has the values of rows, whose column i is grid_i, and appends its
// parameters. Their formats are those of formatsOf. With typed, those of one row have the types of their columns, which a
// prepared statement would keep after a migration.
func relationOf(rows []*rowValues, params [][]byte, typed bool) (string, [][]byte) {
	l := rows[0].step.layout
	var columns, arrays, names []string
	add := func(name, cast string, text func(*rowValues) []byte) {
		param := "$" + strconv.Itoa(len(params)+1)
		if len(rows) == 1 {
			if !typed {
				param += "::text"
			}
			columns, params = append(columns, param+cast+" AS "+name), append(params, text(rows[0]))
			return
		}
		columns, arrays, names = append(columns, name+cast+" AS "+name), append(arrays, param+"::text[]"), append(names, name)
		params = append(params, columnArray(rows, text))
	}
	for i, set := range rows[0].mask {
		cast := l.columns[i].typ.cast
		switch set {
		case 0:
			continue
		case addsToColumn:
			cast = "::numeric" // a difference may exceed the range of its column
		case comparesColumn:
			add("grid_replaced_"+strconv.Itoa(i), "::text", func(r *rowValues) []byte { return r.replaced[i] })
		}
		add("grid_"+strconv.Itoa(i), cast, func(r *rowValues) []byte { return r.values[i] })
	}
	if len(rows) == 1 {
		return "(SELECT 1 AS grid_row, " + strings.Join(columns, ", ") + ")", params
	}
	return fmt.Sprintf("(SELECT grid_row, %s FROM unnest(%s) WITH ORDINALITY AS x(%s, grid_row))",
		strings.Join(columns, ", "), strings.Join(arrays, ", "), strings.Join(names, ", ")), params
}

// formatsOf returns the formats of the parameters of relationOf: text for one row, and binary arrays for several.
func formatsOf(rows []*rowValues) []int16 {
	if len(rows) == 1 {
		return nil
	}
	return allBinary
}

// partitions returns how many an existing table of an ordered sink has, or 0 if they are too few to matter. The planner
// prunes them only by constants. A join, a cast from text and a generic plan are planned for each.
func (l *layout) partitions() int {
	const few = 8
	if n := len(l.traits.family) - 1; n > few && l.existing.codec.Table.Kind == 'p' {
		return n
	}
	return 0
}

// prunes reports whether the statement finds its rows in a table of many partitions.
func (s *statement) prunes() bool { return s.verb != verbInsert && s.step.layout.partitions() > 0 }

func columnArray(rows []*rowValues, text func(*rowValues) []byte) []byte {
	var a array
	a.reset(pgtype.TextOID)
	for _, r := range rows {
		a.addText(text(r))
	}
	return a.bytes()
}

// sameColumn returns the SQL condition under which a column has its value in a relation of relationOf. prefix
// qualifies its name.
func (l *layout) sameColumn(prefix, relation string, i int) string {
	return prefix + quote(l.columns[i].name) + l.columns[i].typ.cast + " = " + relation + ".grid_" + strconv.Itoa(i)
}

// text returns the SQL of a statement, and appends its parameters.
func (s *statement) text(params [][]byte) (string, [][]byte) {
	l := s.step.layout
	from, params := relationOf(s.rows, params, s.prunes())
	from += " w"
	var names, values, sets, differs, matches []string
	for i, set := range s.rows[0].mask {
		if set == 0 {
			continue
		}
		name, value := quote(l.columns[i].name), "w.grid_"+strconv.Itoa(i)
		switch names, values = append(names, name), append(values, value); {
		case s.verb == verbDelete || l.isKey(i):
			matches = append(matches, l.sameColumn("t.", "w", i))
		case set == addsToColumn:
			sets, differs = append(sets, name+" = coalesce(t."+name+", 0) + "+value), append(differs, value+" <> 0")
		case set == comparesColumn && s.verb == verbUpdate:
			sets = append(sets, name+" = "+l.notingOverwritten(i, value))
		default:
			sets, differs = append(sets, name+" = "+value), append(differs, l.columns[i].differsFrom(value))
		}
	}
	table, where := l.table.quoted(), strings.Join(matches, " AND ")
	switch s.verb {
	case verbInsert:
		return "INSERT INTO " + table + " (" + strings.Join(names, ", ") + ") OVERRIDING SYSTEM VALUE SELECT " + strings.Join(values, ", ") + " FROM " + from, params
	case verbUpdate:
		return "UPDATE " + table + " t SET " + strings.Join(sets, ", ") + " FROM " + from + " WHERE " + where, params
	case verbOverwrite: // its result has a row for each one that has been updated, or had the values
		return fmt.Sprintf(`WITH grid_updated AS (UPDATE %[1]s t SET %[2]s FROM %[3]s WHERE %[4]s AND (%[5]s) RETURNING 1)
			SELECT FROM grid_updated UNION ALL SELECT FROM %[1]s t, %[3]s WHERE %[4]s AND NOT (%[5]s)`,
			table, strings.Join(sets, ", "), from, where, strings.Join(differs, " OR ")), params
	case verbCompare:
		return "SELECT FROM " + table + " t, " + from + " WHERE " + where + " AND (" + strings.Join(append(differs, "false"), " OR ") + ")", params
	default:
		return "DELETE FROM " + table + " t USING " + from + " WHERE " + where, params
	}
}

// pipeline sends statements without waiting for each result. Inserts and those of one row are prepared. The others are
// planned for their number of rows, or for their partition.
func (p *plan) pipeline(statements []statement) error {
	o, b := p.o, &pgconn.Batch{}
	for i := range statements {
		sql, params := statements[i].text(nil)
		if len(statements[i].rows) > 1 && statements[i].verb != verbInsert || statements[i].prunes() || !o.w.mayPrepare(sql) {
			b.ExecParams(sql, params, nil, formatsOf(statements[i].rows), nil)
			continue
		}
		prepared, err := o.tx.Conn().Prepare(o.ctx, sql, sql)
		if err != nil {
			return &stepError{statements[i].step, 1, err}
		}
		b.ExecPrepared(prepared.Name, params, formatsOf(statements[i].rows), nil)
	}
	results, err := o.tx.Conn().PgConn().ExecBatch(o.ctx, b).ReadAll()
	for i := range statements {
		s := &statements[i]
		switch {
		case err != nil && (i == len(results) || results[i].Err != nil):
			return &stepError{s.step, len(s.rows), err}
		case results[i].CommandTag.RowsAffected() >= int64(len(s.rows)):
		case s.verb == verbUpdate || s.verb == verbOverwrite:
			return &stepError{s.step, len(s.rows), errNoRow}
		case s.step.layout.traits.possible():
			p.unwritten = append(p.unwritten, s.step)
		}
	}
	return err
}

// mayPrepare reports whether a statement is among those that the writer prepares.
func (w *Writer) mayPrepare(sql string) bool {
	if w.pooled.Load() {
		return false
	}
	if _, known := w.prepared.Load(sql); known {
		return true
	}
	if w.preparedCount.Add(1) > maxPrepared {
		return false
	}
	w.prepared.Store(sql, nil)
	return true
}
