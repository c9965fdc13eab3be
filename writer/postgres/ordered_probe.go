package postgres

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// presence is what a table has under a key.
type presence struct {
	exists     bool
	misspelled bool   // the row's own key is another, which the table takes for the same
	outside    bool   // of the reader's where
	version    string // a hash of the mapped columns, if it was asked for
}

// asSpelled reports whether the table has the row of exactly this key.
func (p presence) asSpelled() bool { return p.exists && !p.misspelled }

// probe looks up the rows of steps, in one round trip for each table.
func (o *orderedSession) probe(steps []*step, versions bool) (map[rowID]presence, error) {
	return o.probeWhere(steps, versions, o.w.cfg.whereOf)
}

// probeWhere is probe with another condition for presence.outside.
func (o *orderedSession) probeWhere(steps []*step, versions bool, where func(*layout) string) (map[rowID]presence, error) {
	byTable, seen := map[*layout][]*rowValues{}, make(map[rowID]bool, len(steps))
	for _, s := range steps {
		if seen[s.row()] {
			continue
		}
		if row := s.layout.encodeKey(s); row != nil {
			byTable[s.layout], seen[s.row()] = append(byTable[s.layout], row), true
		}
	}
	found := map[rowID]presence{}
	for l, rows := range byTable {
		parts := [][]*rowValues{rows}
		if len(rows) <= l.partitions() {
			parts = slices.Collect(slices.Chunk(rows, 1))
		}
		queries := make([]query, len(parts))
		for i, part := range parts {
			queries[i] = l.probeQuery(part, where(l), versions)
		}
		inexact := l.existing.spelling != spellingExact
		err := o.selectAll(queries, inexact, func(part int, v [][]byte) {
			n, _ := strconv.Atoi(string(v[0]))
			s := parts[part][n-1].step
			found[s.row()] = presence{
				exists: true, outside: string(v[1]) == "t", version: string(v[2]), misspelled: inexact && !bytes.Equal(l.keyOf(v[3:]), s.change.Key),
			}
		})
		if err != nil {
			return nil, &stepError{rows[0].step, len(rows), err}
		}
	}
	return found, nil
}

// probeQuery selects for each of rows that exists its number, whether where leaves it out, its version, and its key unless
// that is exact. It reads only mapped columns, because a role may have no others. The table has no alias, since where may
// name it.
func (l *layout) probeQuery(rows []*rowValues, where string, versions bool) query {
	keys := "grid_keys"
	if l.table.table == keys {
		keys += "_"
	}
	from, params := relationOf(rows, nil, l.partitions() > 0)
	matches := make([]string, len(l.keys))
	for i, k := range l.keys {
		matches[i] = l.sameColumn("", keys, k)
	}
	list := "NULL"
	if versions {
		names := make([]string, len(l.columns))
		for i := range l.columns {
			names[i] = l.columns[i].name
		}
		list = "sha256(textsend(ROW(" + quoteList(names) + ")::text))"
	}
	if l.existing.spelling != spellingExact {
		list += ", " + l.existing.codec.SelectList()
	}
	return query{
		sql: fmt.Sprintf("SELECT %[1]s.grid_row, r.* FROM %[2]s %[1]s, LATERAL (SELECT (%[3]s\n) IS NOT TRUE, %[4]s FROM %[5]s WHERE %[6]s) r",
			keys, from, where, list, l.table.quoted(), strings.Join(matches, " AND ")),
		params: params, formats: formatsOf(rows),
	}
}

// differs reports whether the row of a step has other values than the step writes, in the columns that compared selects.
func (o *orderedSession) differs(s *step, compared func(*layoutColumn) bool) (bool, error) {
	row, err := o.encodeMigrated(s, false)
	if err != nil {
		return false, err
	}
	return o.rowDiffers(row, compared)
}

// rowDiffers is differs for encoded values, whose mask it changes.
func (o *orderedSession) rowDiffers(row *rowValues, compared func(*layoutColumn) bool) (bool, error) {
	s := row.step
	for i := range row.mask {
		if !s.layout.isKey(i) && !compared(&s.layout.columns[i]) {
			row.mask[i] = 0
		}
	}
	sql, params := (&statement{step: s, verb: verbCompare, rows: []*rowValues{row}}).text(nil)
	tag, err := o.tx.Conn().PgConn().ExecParams(o.ctx, sql, params, nil, nil, nil).Close()
	return tag.RowsAffected() > 0, err
}
