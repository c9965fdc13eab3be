package postgres

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// A page ends at pageRows, or with the row that reaches pageBytes.
	pageRows  = 1000
	pageBytes = 1 << 20
	// writersPoll is the pause between looks at the transactions that write to a table.
	writersPoll = 50 * time.Millisecond
)

// writersQuery lists the open transactions that have written to table $1: all if $2 is NULL, or else those in $2.
const writersQuery = pgtable.TreeQuery + `
SELECT ARRAY(SELECT DISTINCT virtualtransaction FROM pg_locks JOIN tree ON relation = tree.oid
	WHERE mode = 'RowExclusiveLock' AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
	AND ($2::text[] IS NULL OR virtualtransaction = ANY ($2)))`

// Page implements source.Source, by keyset pagination on the key's unique index. A snapshot would hold
// its lock throughout, and the application would queue behind the next statement of a migration.
func (db *database) Page(ctx context.Context, index int, after [][]byte) (rows []source.Row, next [][]byte, err error) {
	if after == nil {
		if err := db.publishMissing(ctx); err != nil {
			return nil, nil, err
		}
	}
	err = db.withTable(ctx, index, func(t *table) (err error) {
		if after == nil {
			// An earlier Follow may have delivered transactions that are not visible yet, and the changes of
			// open ones may be older than the table's publication.
			if err := db.awaitWriters(ctx, t); err != nil {
				return err
			}
		}
		if t.Load == loadOnMiss || t.newRowsOnly() {
			return nil
		}
		if rows, next, err = db.readPage(ctx, t, after); err != nil {
			return fmt.Errorf("read %s: %w", t, err)
		}
		return nil
	})
	return rows, next, err
}

// awaitWriters waits for the end of the transactions that are writing to a table now.
func (db *database) awaitWriters(ctx context.Context, t *table) error {
	var writers []string
	for {
		if err := db.pool.QueryRow(ctx, writersQuery, t.codec.Table.OID, writers).Scan(&writers); err != nil {
			return fmt.Errorf("read the locks on %s: %w", t, err)
		}
		if len(writers) == 0 {
			return nil
		}
		if !backoff.Pause(ctx, writersPoll) {
			return ctx.Err()
		}
	}
}

// readPage returns the rows after a cursor, which is the text forms of the last row's key columns.
func (db *database) readPage(ctx context.Context, t *table, after [][]byte) (rows []source.Row, next [][]byte, err error) {
	order := t.indexOrder()
	if after != nil && len(after) != len(order) {
		return nil, nil, source.ErrTablesChanged
	}
	var names, bounds []string
	var arrays [][]string
	for n, i := range order {
		c := &t.codec.Columns[i]
		if names = append(names, c.SQL()); after != nil {
			bounds, arrays = append(bounds, fmt.Sprintf("($%d::text[])[1]::%s", n+1, c.Type.Cast)), append(arrays, []string{string(after[n])})
		}
	}
	key := strings.Join(names, ", ")
	query := fmt.Sprintf("%s AND (%s) IS NOT NULL", t.selectRows(), key)
	if after != nil {
		query += fmt.Sprintf(" AND (%s) > (%s)", key, strings.Join(bounds, ", "))
	}
	size := 0
	err = db.query(ctx, t, fmt.Sprintf("%s ORDER BY %s LIMIT %d", query, key, pageRows), arrays, func(columns [][]byte) {
		if size >= pageBytes {
			return
		}
		var row source.Row
		t.convert(&row, columns)
		rows, size, next = append(rows, row), size+len(row.Value), next[:0]
		for _, i := range order {
			next = append(next, bytes.Clone(columns[i]))
		}
	})
	if err != nil || len(rows) == pageRows || size >= pageBytes {
		return rows, next, err
	}
	if slices.ContainsFunc(order, func(i int) bool { return !t.codec.Columns[i].NotNull }) {
		// Rows with a NULL in the key have no key to tell them apart, so one dead letter stands for all.
		err = db.query(ctx, t, fmt.Sprintf("%s AND NOT (%s) IS NOT NULL LIMIT 1", t.selectRows(), key), nil, func(columns [][]byte) {
			rows = append(rows, source.Row{})
			t.convert(&rows[len(rows)-1], columns)
		})
	}
	return rows, nil, err
}

// indexOrder returns the positions of the columns of a unique index that the key includes, in the index's order.
func (t *table) indexOrder() (order []int) {
	key := t.keyColumns()
	at := slices.IndexFunc(t.codec.Table.Indexes, func(x pgtable.Index) bool {
		return x.Unique && !slices.ContainsFunc(x.Columns, func(name string) bool { return !slices.Contains(key, name) })
	})
	for _, name := range t.codec.Table.Indexes[at].Columns { // newTable has found one
		order = append(order, t.codec.Position(name))
	}
	return order
}
