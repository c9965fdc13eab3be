package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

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
	references, err := pgtable.ForeignKeysBetween(ctx, db.pool, child.quoted, parent.quoted)
	references = slices.DeleteFunc(references, func(k pgtable.ForeignKeyFacts) bool { return !k.OnDelete.Changes() || !k.CanSelect })
	if err != nil || len(references) == 0 {
		return nil, err
	}
	var parsed [][][]byte
	for _, key := range keys {
		if columns, err := parent.codec.KeyRow(key); err == nil { // otherwise it has no row
			parsed = append(parsed, columns)
		}
	}
	for _, r := range references {
		query := fmt.Sprintf("%s AND (%s) IN (SELECT %s FROM %s WHERE (%s) IN (%s))", child.selectRows(), quoteAll(r.Columns),
			quoteAll(r.ParentColumns), parent.quoted, quoteAll(parent.keyColumns()), parent.selectKeys())
		err := db.queryKeys(ctx, parent, query, parsed, func(columns [][]byte) {
			if key, err := child.codec.AppendKey(nil, columns); err == nil { // otherwise it has no entry
				found = append(found, source.Referrer{Key: key, Deleted: r.OnDelete == pgtable.Cascade})
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// quoteAll returns names as a list in SQL.
func quoteAll(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = quote(name)
	}
	return strings.Join(quoted, ", ")
}
