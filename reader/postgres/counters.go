package postgres

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
)

// deliveredExpression is a JSON array of deliveredMark for the sink whose name is the only element of the array in a parameter,
// whose number is its argument. The changes that are written ahead of a watermark are a row of stage under build 0. The
// array is empty while the rows have a transaction that has waited for the database, whose seqs the sink does not know yet.
const deliveredExpression = `(SELECT coalesce(json_agg(json_build_object('partition', w.partition, 'history', encode(w.history, 'hex'), 'seq', w.seq,
		'ahead', encode(a.entry, 'escape')::bigint[])), '[]')::text
	FROM spacegrid.sink s JOIN spacegrid.watermark w ON w.sink = s.id LEFT JOIN spacegrid.stage a ON (a.sink, a.partition, a.build) = (s.id, w.partition, 0)
	WHERE s.name = ($%d::text[])[1] AND w.build_history = '' AND NOT EXISTS (SELECT FROM spacegrid.stage WHERE sink = s.id AND partition = -3))`

// deliveredMark is an element of deliveredExpression.
type deliveredMark struct {
	Partition space.PartitionID `json:"partition"`
	History   string            `json:"history"`
	Seq       space.Seq         `json:"seq"`
	Ahead     []space.Seq       `json:"ahead"`
}

// parseCounters sets t.counters, and lists what is wrong with them as far as that needs no database.
func (t *tableConfig) parseCounters(p *problems) {
	var err error
	if t.counters, err = counter.NewSet(t.Counters, t.Bounds); err != nil {
		p.addf("table %s: %w", t.Table, err)
	}
	if len(t.Counters) > 0 && !t.shared() {
		p.addf("table %s: counters needs owner: shared", t.Table)
	}
	for _, name := range t.Counters {
		if slices.Contains(t.SQLColumns, name) {
			p.addf("table %s: the grid adds to the counter %s, so take it out of sql_columns", t.Table, name)
		}
	}
}

// checkCounters lists the counters and limits that cannot work.
func (db *database) checkCounters(ctx context.Context, t *table) error {
	if t.counters.IsZero() {
		return nil
	}
	var p problems
	names := slices.Clone(t.Counters)
	for _, b := range t.counters.Bounds() {
		names = append(names, b.Columns()...)
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if why := t.whyNotCounted(name); why != "" {
			p.addf("column %s of %s can be neither a counter nor its limit: %s", name, t, why)
		}
	}
	var column, constraint string
	rows, err := db.pool.Query(ctx, pgtable.SpanningQuery, t.codec.Table.OID, t.Counters)
	if err == nil {
		_, err = pgx.ForEachRow(rows, []any{&column, &constraint}, func() error {
			if !slices.Contains(t.keyColumns(), column) {
				p.addf("column %s of %s cannot be a counter: %s compares it with other rows, and the grid does not know its value in the table", column, t, constraint)
			}
			return nil
		})
	}
	p.add(err)
	return p.err()
}

func (t *table) whyNotCounted(name string) string {
	switch at := t.codec.Position(name); {
	case at < 0:
		return "the reader maps no such column"
	case slices.Contains(t.codec.Key, at):
		return "it is part of the key"
	case !t.codec.Columns[at].Type.IsExactNumber():
		return "it is " + t.codec.Columns[at].Type.Name + ", and not an integer or a numeric"
	case t.codec.Columns[at].Generated, t.codec.Columns[at].AlwaysIdentity:
		return "the database generates it"
	}
	return ""
}

// rereadRows is readRows for Reread. For a table with counters it sets found.Delivered, which it reads in the same
// statement. An addition that the sink commits in between would otherwise count twice, or not at all.
func (db *database) rereadRows(ctx context.Context, t *table, keys [][]byte, found *source.Reread) ([]source.Row, error) {
	if t.counters.IsZero() || len(found.Watermarks) == 0 { // the sink may have no tables yet
		return db.readRows(ctx, t, keys)
	}
	var marks []deliveredMark
	var malformed error
	rows, err := db.readRowsBy(ctx, t, keys, func(query string, parsed [][][]byte, fn func([][]byte)) error {
		arrays, columns := append(t.keyArrays(parsed), []string{db.name}), len(t.codec.Columns)
		//nolint:unqueryvet // the inner query lists the columns
		query = fmt.Sprintf("SELECT r.*, NULL FROM (%s) r UNION ALL SELECT %s"+deliveredExpression, query, strings.Repeat("NULL, ", columns), len(arrays))
		return db.query(ctx, t, query, arrays, func(row [][]byte) {
			if row[columns] == nil {
				fn(row[:columns])
			} else {
				malformed = json.Unmarshal(row[columns], &marks)
			}
		})
	})
	found.Delivered = map[space.PartitionID]source.Delivered{}
	for _, m := range marks {
		if at, valid := found.Watermarks[m.Partition]; valid && m.History == hex.EncodeToString(at.History[:]) && m.Seq >= at.Seq {
			found.Delivered[m.Partition] = source.Delivered{Through: m.Seq, Ahead: m.Ahead}
		}
	}
	for p := range found.Watermarks {
		if _, exact := found.Delivered[p]; !exact {
			delete(found.Watermarks, p)
		}
	}
	return rows, errors.Join(err, malformed)
}
