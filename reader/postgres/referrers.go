package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// referencesQuery returns the foreign keys from table $2 to table $1 that have an action on delete, and whose columns the role may read.
const referencesQuery = `SELECT confdeltype = 'c',
	ARRAY(SELECT quote_ident(attname) FROM unnest(confkey) WITH ORDINALITY k(n, at) JOIN pg_attribute ON attrelid = confrelid AND attnum = n ORDER BY at),
	ARRAY(SELECT quote_ident(attname) FROM unnest(conkey) WITH ORDINALITY k(n, at) JOIN pg_attribute ON attrelid = conrelid AND attnum = n ORDER BY at)
FROM pg_constraint WHERE contype = 'f' AND confrelid = to_regclass($1) AND conrelid = to_regclass($2) AND confdeltype IN ('c', 'n', 'd')
	AND (SELECT bool_and(has_column_privilege(confrelid, n, 'SELECT')) FROM unnest(confkey) n)
	AND (SELECT bool_and(has_column_privilege(conrelid, n, 'SELECT')) FROM unnest(conkey) n)`

// reference is a row of referencesQuery. The names of its columns are quoted.
type reference struct {
	Deletes               bool
	Referenced, Referring []string
}

var _ source.Cascader = (*database)(nil)

// Referrers implements source.Cascader.
func (db *database) Referrers(ctx context.Context, index int, keys [][]byte) (all []source.Referrer, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	for i := range db.config.Tables {
		if db.config.Tables[i].followed() {
			continue
		}
		var found []source.Referrer
		err := db.withTable(ctx, index, func(parent *table) error {
			return db.withTable(ctx, i, func(child *table) (err error) {
				found, err = db.referrersIn(ctx, parent, child, keys)
				return err
			})
		})
		if err != nil {
			return nil, fmt.Errorf("find the rows of %s that refer to %s: %w", db.config.Tables[i].Table, db.config.Tables[index].Table, err)
		}
		for _, r := range found {
			r.Table = i
			all = append(all, r)
		}
	}
	return all, nil
}

// referrersIn is Referrers for one table. It leaves Referrer.Table zero.
func (db *database) referrersIn(ctx context.Context, parent, child *table, keys [][]byte) (found []source.Referrer, err error) {
	rows, err := db.pool.Query(ctx, referencesQuery, parent.quoted, child.quoted)
	if err != nil {
		return nil, err
	}
	references, err := pgx.CollectRows(rows, pgx.RowToStructByPos[reference])
	if err != nil || len(references) == 0 {
		return nil, err
	}
	var parsed [][][]byte
	for _, key := range keys {
		if columns, err := parent.codec.KeyRow(key); err == nil { // otherwise it has no row
			parsed = append(parsed, columns)
		}
	}
	var names []string
	for _, name := range parent.keyColumns() {
		names = append(names, quote(name))
	}
	for _, r := range references {
		query := fmt.Sprintf("%s AND (%s) IN (SELECT %s FROM %s WHERE (%s) IN (%s))", child.selectRows(), strings.Join(r.Referring, ", "),
			strings.Join(r.Referenced, ", "), parent.quoted, strings.Join(names, ", "), parent.selectKeys())
		err := db.queryKeys(ctx, parent, query, parsed, func(columns [][]byte) {
			if key, err := child.codec.AppendKey(nil, columns); err == nil { // otherwise it has no entry
				found = append(found, source.Referrer{Key: key, Deleted: r.Deletes})
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}
