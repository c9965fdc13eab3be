package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// Lookup implements source.Source.
func (db *database) Lookup(ctx context.Context, index int, keys [][]byte) (rows []source.Row, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = db.withTable(ctx, index, func(t *table) (err error) {
		rows, err = db.readRows(ctx, t, keys)
		return err
	})
	return rows, err
}

// readRows returns the rows with the given keys that belong in the space.
func (db *database) readRows(ctx context.Context, t *table, keys [][]byte) ([]source.Row, error) {
	return db.readRowsBy(ctx, t, keys, func(query string, parsed [][][]byte, fn func([][]byte)) error {
		return db.queryKeys(ctx, t, query, parsed, fn)
	})
}

// readRowsBy is readRows with a function in the place of queryKeys.
func (db *database) readRowsBy(ctx context.Context, t *table, keys [][]byte, run func(query string, keys [][][]byte, fn func([][]byte)) error) ([]source.Row, error) {
	var parsed [][][]byte
	wanted := make(map[string]bool, len(keys))
	for _, key := range keys {
		if columns, err := t.codec.KeyRow(key); err == nil && !wanted[string(key)] {
			parsed, wanted[string(key)] = append(parsed, columns), true
		}
	}
	var rows []source.Row
	collect := func(columns [][]byte) {
		var row source.Row
		// SQL equality is wider than that of keys: 1.0 equals 1.00.
		if t.convert(&row, columns); wanted[string(row.Key)] {
			rows = append(rows, row)
		}
	}
	var names []string
	for _, name := range t.keyColumns() {
		names = append(names, quote(name))
	}
	query := fmt.Sprintf("%s AND (%s) IN (%s)", t.selectRows(), strings.Join(names, ", "), t.selectKeys())
	err := run(query, parsed, collect)
	if strings.HasPrefix(sqlState(err), dataException) {
		if parsed, err = db.validKeys(ctx, t, parsed); err == nil {
			rows = nil
			err = run(query, parsed, collect)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("look up rows of %s: %w", t, err)
	}
	return rows, nil
}

// selectKeys returns a query that casts keys to the types of the key columns. It has one text
// array for each column as its parameters.
func (t *table) selectKeys() string {
	var casts, arrays, names []string
	for n, i := range t.codec.Key {
		casts = append(casts, fmt.Sprintf("k%d::%s", n, t.codec.Columns[i].Type.Cast))
		arrays = append(arrays, fmt.Sprintf("$%d::text[]", n+1))
		names = append(names, fmt.Sprintf("k%d", n))
	}
	return fmt.Sprintf("SELECT %s FROM unnest(%s) AS keys(%s)", strings.Join(casts, ", "), strings.Join(arrays, ", "), strings.Join(names, ", "))
}

// validKeys bisects to the keys that the server can cast, so that a key such as an unknown enum
// label does not fail the other keys of its batch.
func (db *database) validKeys(ctx context.Context, t *table, keys [][][]byte) ([][][]byte, error) {
	err := db.queryKeys(ctx, t, t.selectKeys(), keys, func([][]byte) {})
	if !strings.HasPrefix(sqlState(err), dataException) {
		return keys, err
	}
	if len(keys) == 1 {
		return nil, nil
	}
	left, err := db.validKeys(ctx, t, keys[:len(keys)/2])
	if err != nil {
		return nil, err
	}
	right, err := db.validKeys(ctx, t, keys[len(keys)/2:])
	return slices.Concat(left, right), err
}

// queryKeys runs a query with the parameters of selectKeys.
func (db *database) queryKeys(ctx context.Context, t *table, query string, keys [][][]byte, fn func([][]byte)) error {
	if len(keys) == 0 {
		return nil
	}
	return db.query(ctx, t, query, t.keyArrays(keys), fn)
}

// keyArrays returns the parameters of selectKeys.
func (t *table) keyArrays(keys [][][]byte) [][]string {
	arrays := make([][]string, len(t.codec.Key))
	for n, i := range t.codec.Key {
		for _, key := range keys {
			arrays[n] = append(arrays[n], string(key[i]))
		}
	}
	return arrays
}

// query runs a query whose parameters are text arrays, and calls fn with the text forms of each row.
// It then fails with source.ErrTablesChanged if t is out of date. The settings, the query and that check
// are pipelined in one transaction, which also suits a pooler.
func (db *database) query(ctx context.Context, t *table, query string, arrays [][]string, fn func([][]byte)) error {
	conn, err := db.pool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	var params [][]byte
	for _, texts := range slices.Concat(arrays, [][]string{{t.quoted}}) {
		array, err := conn.Conn().TypeMap().Encode(pgtype.TextArrayOID, pgtype.BinaryFormatCode, texts, nil)
		if err != nil {
			return err
		}
		params = append(params, array)
	}
	var batch pgconn.Batch
	binary := []int16{pgtype.BinaryFormatCode}
	batch.ExecParams(beginReading(conn.Conn().PgConn()), nil, nil, nil, nil)
	batch.ExecParams(query, params[:len(arrays)], nil, binary, nil)
	batch.ExecParams(pgtable.ColumnsStampsQuery, params[len(arrays):], nil, binary, nil)
	var stamp string
	receivers := []func([][]byte){func([][]byte) {}, fn, func(row [][]byte) { stamp = string(row[0]) }}
	results := conn.Conn().PgConn().ExecBatch(ctx, &batch)
	for i := 0; results.NextResult(); i++ {
		for result := results.ResultReader(); result.NextRow(); {
			receivers[i](result.Values())
		}
	}
	if err := results.Close(); err != nil || stamp == t.stamp {
		return err
	}
	return source.ErrTablesChanged
}
