package pgtable

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

const (
	// listQuery lists the tables and views of users, without partitions, each as ParseName reads it.
	listQuery = `
SELECT CASE WHEN relname ~ '[."]' OR nspname ~ '[."]' THEN format('"%s"."%s"', replace(nspname, '"', '""'), replace(relname, '"', '""'))
	WHEN pg_table_is_visible(c.oid) THEN relname::text ELSE nspname || '.' || relname END
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND NOT relispartition AND nspname !~ '^pg_' AND nspname NOT IN ('information_schema', 'spacegrid')
	AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
ORDER BY NOT pg_table_is_visible(c.oid), nspname, relname`

	// rowsQuery estimates the rows of the table $1 and its partitions. The counter covers one that was never analyzed.
	rowsQuery = TreeQuery + `
SELECT coalesce(sum(greatest(reltuples::bigint, pg_stat_get_live_tuples(oid))), 0)::bigint FROM tree JOIN pg_class USING (oid) WHERE relkind = 'r'`

	// untaggedQuery lists the exclusion constraints of the table $1, and its unique indexes that have an expression or a condition.
	untaggedQuery = `
SELECT relname::text, indisexclusion, coalesce(pg_get_constraintdef(c.oid, true), substring(pg_get_indexdef(indexrelid, 0, true) FROM ' USING \w+ (.*)'))
FROM pg_index JOIN pg_class i ON i.oid = indexrelid LEFT JOIN pg_constraint c ON conindid = indexrelid AND contype = 'x'
WHERE indrelid = $1 AND (indisexclusion OR indisunique AND (indexprs IS NOT NULL OR indpred IS NOT NULL)) ORDER BY relname`
)

// UntaggedIndex is an index that refuses writes by more than the equality of whole columns.
type UntaggedIndex struct {
	Name      string
	Exclusion bool
	SQL       string
}

// ReadSchema is [DescribeForStructs] with foreign keys, checks and sizes. Without names, it returns all tables and views of the database.
func ReadSchema(ctx context.Context, dsn string, names []string) (tables []StructTable, err error) {
	err = connected(ctx, dsn, func(conn *pgx.Conn) error {
		if len(names) == 0 {
			if names, err = collectValues[string](ctx, conn, listQuery); err != nil {
				return err
			}
		}
		if tables, err = describeAll(ctx, conn, names); err != nil {
			return err
		}
		return completeSchema(ctx, conn, tables)
	})
	return tables, err
}

// completeSchema takes one batch for all tables. Unlike ReadConstraints, it leaves out deparseSettings: people read these
// expressions, so their names follow the session's search path.
func completeSchema(ctx context.Context, db Querier, tables []StructTable) error {
	var oids []uint32
	b := new(pgx.Batch)
	b.Queue("SELECT set_config('jit', 'off', true)")
	for i := range tables {
		if t := &tables[i]; t.Problem == "" {
			oids, t.storage = append(oids, t.OID), Storage{table: t.described, key: t.Key}
			collectInto(b.Queue(storageQuery, t.OID, t.Key), &t.storage.parts)
			collectInto(b.Queue(untaggedQuery, t.OID), &t.Untagged)
			b.Queue(rowsQuery, t.OID).QueryRow(func(row pgx.Row) error { return row.Scan(&t.Rows) })
		}
	}
	var c Constraints
	collectInto(b.Queue(checksQuery, oids), &c.Checks)
	collectInto(b.Queue(foreignKeysQuery, oids), &c.ForeignKeys)
	if err := db.SendBatch(ctx, b).Close(); err != nil {
		return err
	}

	for i := range tables {
		t := &tables[i]
		for j := range c.ForeignKeys {
			if k := &c.ForeignKeys[j]; k.Table == t.OID && !k.Copy {
				t.ForeignKeys = append(t.ForeignKeys, *k)
			}
		}
		for j := range c.Checks {
			if x := &c.Checks[j]; x.Table == t.OID && x.Column == "" {
				t.Checks = append(t.Checks, Check{Name: x.Name, SQL: x.Expression, Condition: t.translate(x.Expression)})
			}
		}
	}
	return nil
}

// WhyUnusable says why a reader refuses a table of [ReadSchema] under an owner, or returns "".
func (t *StructTable) WhyUnusable(owner source.Owner) string {
	err := t.storage.CheckReplicable()
	if owner == source.OwnerGrid { // it is followed only if it can be
		err = t.storage.CheckWritable()
	}
	if err == nil {
		return t.Problem
	}
	return strings.ReplaceAll(err.Error(), "\n", "; ")
}
