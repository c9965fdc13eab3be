package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// describeInterval is how long Lookup uses a table's description before it reads the catalog again.
const describeInterval = 5 * time.Second

// Lookup implements source.Source.
func (db *database) Lookup(ctx context.Context, table int, keys [][]byte) ([]source.Row, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	t := db.described[table].Load()
	if t == nil || time.Since(t.describedAt) > describeInterval {
		var err error
		if t, err = describeTable(ctx, db.pool, &db.config.Tables[table]); err != nil {
			return nil, err
		}
		db.described[table].Store(t)
	}
	return db.readRows(ctx, t, keys)
}

// readRows returns the rows with the given keys that belong in the space.
func (db *database) readRows(ctx context.Context, t *table, keys [][]byte) ([]source.Row, error) {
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
	err := db.queryKeys(ctx, t, query, parsed, collect)
	if strings.HasPrefix(sqlState(err), dataException) {
		if parsed, err = db.validKeys(ctx, t, parsed); err == nil {
			rows = nil
			err = db.queryKeys(ctx, t, query, parsed, collect)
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

// queryKeys runs a query with the parameters of selectKeys, and calls fn with the text forms of each
// row. The settings and the query are pipelined in one transaction, which also suits a pooler.
func (db *database) queryKeys(ctx context.Context, t *table, query string, keys [][][]byte, fn func([][]byte)) error {
	if len(keys) == 0 {
		return nil
	}
	conn, err := db.pool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	var params [][]byte
	for _, i := range t.codec.Key {
		texts := make([]string, len(keys))
		for n, key := range keys {
			texts[n] = string(key[i])
		}
		array, err := conn.Conn().TypeMap().Encode(pgtype.TextArrayOID, pgtype.BinaryFormatCode, texts, nil)
		if err != nil {
			return err
		}
		params = append(params, array)
	}
	var batch pgconn.Batch
	batch.ExecParams(beginReading(conn.Conn().PgConn()), nil, nil, nil, nil)
	batch.ExecParams(query, params, nil, []int16{pgtype.BinaryFormatCode}, nil)
	results := conn.Conn().PgConn().ExecBatch(ctx, &batch)
	for first := true; results.NextResult(); first = false {
		result := results.ResultReader()
		for result.NextRow() {
			if !first {
				fn(result.Values())
			}
		}
	}
	return results.Close()
}
