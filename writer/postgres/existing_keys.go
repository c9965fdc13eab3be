package postgres

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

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
// server knows that 1.5 and 1.50 are one numeric; two entries must not share its row. For types that
// the codec checks by itself, it returns all keys without a query.
func (l *layout) storedAs(s *session, keys [][]byte) ([][]byte, error) {
	if len(keys) == 0 || l.existing.codec.ExactKeys() {
		return keys, nil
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
func (l *layout) deleteKeys(s *session, keys [][]byte) error {
	keys, err := l.storedAs(s, keys)
	if err != nil || len(keys) == 0 {
		return err
	}
	params, from, match := l.keyTable(keys)
	_, err = s.exec(fmt.Sprintf("DELETE FROM %s t USING %s WHERE %s", l.table.quoted(), from, match), params...)
	return err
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
	return l.deleteKeys(s, keys)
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
	savepoint, err := s.tx.Begin(s.ctx)
	if err != nil {
		return err
	}
	if _, err = s.tx.Exec(s.ctx, pgtable.SetLocal()); err == nil {
		result := s.tx.Conn().PgConn().ExecParams(s.ctx, sql, params, nil, allBinary, nil)
		for result.NextRow() {
			fn(result.Values())
		}
		_, err = result.Close()
	}
	return joinErrors(err, savepoint.Rollback(s.ctx))
}
