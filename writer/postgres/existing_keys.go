package postgres

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// keySpelling says how far an existing table takes different keys for the same.
type keySpelling uint8

const (
	// spellingExact needs no check by the server.
	spellingExact keySpelling = iota
	// spellingRounded is that of dates and times, whose keys are checked when a row is inserted or deleted.
	spellingRounded
	// spellingAmbiguous lets a key find the row of another, as 1.5 finds 1.50, so every write is checked.
	spellingAmbiguous
)

// spellingOf returns the keySpelling of a table. collated are its columns with a nondeterministic collation.
func spellingOf(codec *pgtable.Codec, collated []string) keySpelling {
	ambiguous := slices.ContainsFunc(codec.Columns, func(c pgtable.Column) bool {
		temporal := c.Type.Cast == "date" || strings.HasPrefix(c.Type.Cast, "timestamp")
		return slices.Contains(collated, c.Name) || !c.Type.ExactInKeys() && !temporal
	})
	switch {
	case ambiguous:
		return spellingAmbiguous
	case codec.ExactKeys():
		return spellingExact
	}
	return spellingRounded
}

// keyTable returns the column values of keys as parameters, a FROM item x over them, and the
// condition that joins x to the existing table t. x.n is the position of the key, from 1. A key that
// no row can have is all NULL. The condition includes the routing column, so the delete of an old key
// spares a row that has moved to another {tag}.
func (l *layout) keyTable(keys [][]byte) (params [][]byte, from, match string) {
	codec := l.existing.codec
	arrays := make([]array, len(codec.Columns))
	var types, names, terms []string
	for i, c := range codec.Columns {
		arrays[i].reset(pgtype.TextOID)
		types, names = append(types, fmt.Sprintf("$%d::text[]", i+1)), append(names, fmt.Sprintf("k%d", i))
		terms = append(terms, fmt.Sprintf("t.%s::%s = x.k%d::%[2]s", c.SQL(), c.Type.Cast, i))
	}
	for _, key := range keys {
		row, err := codec.KeyRow(key)
		for i := range arrays {
			if err != nil {
				arrays[i].addNull()
			} else {
				arrays[i].addBytes(row[i])
			}
		}
	}
	from = fmt.Sprintf("unnest(%s) WITH ORDINALITY AS x(%s, n)", strings.Join(types, ", "), strings.Join(names, ", "))
	return parameters(arrays), from, strings.Join(terms, " AND ")
}

// keySelection returns the select list from which keyOf makes the key of a row t.
func (l *layout) keySelection() string {
	if l.existing == nil {
		return l.keyBytes()
	}
	var names []string
	for _, c := range l.existing.codec.Columns {
		names = append(names, "t."+c.SQL())
	}
	return strings.Join(names, ", ")
}

// keyOf returns the key for the text forms of keySelection, or nil if the row can have no entry.
func (l *layout) keyOf(row [][]byte) []byte {
	if l.existing == nil {
		var key []byte
		_ = pgtype.NewMap().Scan(pgtype.ByteaOID, pgx.TextFormatCode, row[0], &key) // selectText prints valid hex
		return key
	}
	key, _ := l.existing.codec.AppendKey(nil, row)
	return key
}

// storedAs returns the keys that are spelled exactly as the key of the row that they find. Only the
// server knows that 1.5 and 1.50 are one numeric; two entries must not share its row.
func (l *layout) storedAs(s *session, keys [][]byte) ([][]byte, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	params, from, match := l.keyTable(keys)
	var same [][]byte
	err := s.selectText(fmt.Sprintf("SELECT x.n, %s FROM %s JOIN %s t ON %s", l.keySelection(), from, l.table.quoted(), match), params, func(row [][]byte) {
		n, _ := strconv.Atoi(string(row[0]))
		if slices.Equal(l.keyOf(row[1:]), keys[n-1]) {
			same = append(same, keys[n-1])
		}
	})
	return same, err
}

// deleteKeys deletes the rows of an existing table that have these keys.
func (l *layout) deleteKeys(s *session, keys [][]byte, skips rowSkipping) (err error) {
	if l.existing.spelling != spellingExact {
		keys, err = l.storedAs(s, keys)
	}
	if err != nil || len(keys) == 0 {
		return err
	}
	params, from, match := l.keyTable(keys)
	deleted, err := s.exec(fmt.Sprintf("DELETE FROM %s t USING %s WHERE %s", l.table.quoted(), from, match), params...)
	if err != nil || deleted == int64(len(keys)) || !skips.possible() {
		return err
	}
	if keys, err = l.storedAs(s, keys); err != nil || len(keys) == 0 {
		return err
	}
	return s.skipped(l, skips, verbDelete, keys[0])
}

// deleteAbsent deletes the rows of an existing table whose keys belong to the partitions, except
// those in keep. It scans the table, because only the key tells a row's partition. def is empty
// if the space is gone.
func (l *layout) deleteAbsent(s *session, def *space.Definition, partitions []int16, keep map[string]bool) error {
	count := s.w.cfg.Partitions
	if count == 0 {
		return errors.New("postgres: delete_on [all] for an existing table needs Config.Partitions")
	}
	var keys [][]byte
	err := s.selectText(fmt.Sprintf("SELECT %s FROM %s t", l.keySelection(), l.table.quoted()), nil, func(row [][]byte) {
		key := l.keyOf(row)
		if key != nil && !keep[string(key)] && (count == 1 || slices.Contains(partitions, int16(def.PartitionOf(key, count)))) {
			keys = append(keys, key)
		}
	})
	if err != nil || len(keys) == 0 {
		return err
	}
	s.w.log.Info("postgres: deleting rows that have no entry, as delete_on says", "sink", s.w.cfg.Name, "table", l.table.String(), "rows", len(keys))
	set := newRowSet(l)
	if err := set.checkUnaltered(s); err != nil {
		return err
	}
	return l.deleteKeys(s, keys, set.skips)
}

// succeededTogether reports whether a space that is Together has taken the place of a dropped one. Its rows
// may be in the table already, and the partitions that their keys hash to must not delete them.
func (l *layout) succeededTogether(s *session, dropped space.ID) (bool, error) {
	name := l.existing.mapping.Space
	defs, err := s.definitions(space.PartitionOf([]byte(name), s.w.cfg.Partitions))
	return slices.ContainsFunc(defs, func(d space.Definition) bool { return d.Name == name && d.Together && d.ID > dropped }), err
}

// selectText calls fn with the text forms of each row of a query. The settings that fix those forms
// are rolled back afterwards: defaults and triggers must see the database's own time zone.
func (s *session) selectText(sql string, params [][]byte, fn func(row [][]byte)) error {
	return s.selectAll([]query{{sql, params, allBinary}}, true, func(_ int, row [][]byte) { fn(row) })
}

// query is a statement with its parameters and their formats.
type query struct {
	sql     string
	params  [][]byte
	formats []int16
}

// selectAll runs queries in one round trip, and calls fn with the position of the query and each of its rows. With
// fixed, they run in a savepoint under the settings of selectText, and an error leaves the transaction usable.
func (s *session) selectAll(queries []query, fixed bool, fn func(query int, row [][]byte)) error {
	const rollback, release = "ROLLBACK TO SAVEPOINT grid_settings", "RELEASE SAVEPOINT grid_settings"
	first := 0
	if fixed {
		before := []query{{sql: "SAVEPOINT grid_settings"}, {sql: pgtable.SetLocal()}}
		first, queries = len(before), slices.Concat(before, queries, []query{{sql: rollback}, {sql: release}})
	}
	b := &pgconn.Batch{}
	for _, q := range queries {
		b.ExecParams(q.sql, q.params, nil, q.formats, nil)
	}
	results := s.tx.Conn().PgConn().ExecBatch(s.ctx, b)
	for i := -first; results.NextResult(); i++ {
		rows := results.ResultReader()
		for i >= 0 && rows.NextRow() {
			fn(i, rows.Values())
		}
		_, _ = rows.Close() // results has the error
	}
	err := results.Close()
	if err != nil && fixed {
		_, undone := s.tx.Exec(s.ctx, rollback+"; "+release)
		return joinErrors(err, undone)
	}
	return err
}
