package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// constraintsVersionQuery fingerprints what readConstraints reads for the tables named in $1, without a lock on them. The xmin
// of a catalog row changes whenever the row does.
const constraintsVersionQuery = `
WITH tables AS (SELECT to_regclass(name)::oid AS id FROM unnest($1::text[]) name)
SELECT md5(concat(ARRAY(TABLE tables), string_agg(part, ' ' ORDER BY part))) FROM (
	SELECT concat('a', attrelid, ':', attnum, ':', xmin) FROM pg_attribute WHERE attrelid IN (TABLE tables) AND attnum > 0
	UNION ALL SELECT concat('c', oid, ':', xmin) FROM pg_constraint WHERE conrelid IN (TABLE tables) OR confrelid IN (TABLE tables) OR contypid <> 0
	UNION ALL SELECT concat('i', relname, ':', i.xmin) FROM pg_index i JOIN pg_class c ON c.oid = indexrelid WHERE indrelid IN (TABLE tables)
	UNION ALL SELECT concat('g', oid, ':', xmin) FROM pg_trigger WHERE NOT tgisinternal
	UNION ALL SELECT concat('d', oid, ':', xmin) FROM pg_attrdef WHERE adrelid IN (TABLE tables)
	UNION ALL SELECT concat('t', oid, ':', xmin) FROM pg_type WHERE typtype = 'd'
	UNION ALL SELECT concat('e', oid, ':', xmin) FROM pg_enum
	UNION ALL SELECT concat('h', inhrelid) FROM pg_inherits WHERE inhparent IN (TABLE tables)) parts(part)`

// deparseSettings makes the server print expressions as package pgexpr reads them.
const deparseSettings = `, set_config('search_path', 'pg_catalog', true), set_config('standard_conforming_strings', 'on', true),
	set_config('quote_all_identifiers', 'off', true)`

// The following queries take the OIDs of tables. Columns that not all versions have are read through to_jsonb.
const (
	// typeChains has a row for the type of each column, and one for each type that it is a domain over.
	typeChains = `
WITH RECURSIVE chain(rel, num, type) AS (SELECT attrelid, attnum, atttypid FROM pg_attribute WHERE attrelid = ANY ($1) AND attnum > 0 AND NOT attisdropped
	UNION ALL SELECT rel, num, typbasetype FROM chain JOIN pg_type ON oid = type WHERE typtype = 'd'),
collations(id, deterministic, bytewise) AS (SELECT l.oid, collisdeterministic, CASE collprovider
		WHEN 'd' THEN datcollate IN ('C', 'POSIX') AND coalesce(to_jsonb(d)->>'datlocprovider', 'c') = 'c' WHEN 'c' THEN collcollate IN ('C', 'POSIX') ELSE false END
	FROM pg_collation l, pg_database d WHERE datname = current_database())`

	columnFactsQuery = typeChains + `
SELECT rel, attname::text, format_type(b.oid, NULL), b.typtype = 'e', greatest(atttypmod, (SELECT max(typtypmod) FROM chain c JOIN pg_type ON oid = c.type
		WHERE (c.rel, c.num) = (attrelid, attnum))),
	coalesce(deterministic, true), coalesce(bytewise, false), getdatabaseencoding() = 'UTF8',
	EXISTS (SELECT FROM chain c JOIN pg_type ON oid = c.type WHERE (c.rel, c.num) = (attrelid, attnum) AND typnotnull),
	coalesce((SELECT min(conname::text) FROM pg_constraint WHERE conrelid = attrelid AND contype = 'n' AND conkey[1] = attnum), ''),
	` + constantExpression + `
FROM chain JOIN pg_type b ON b.oid = type AND b.typtype <> 'd' JOIN pg_attribute a ON (attrelid, attnum) = (rel, num) JOIN pg_type t ON t.oid = atttypid
	LEFT JOIN collations ON id = attcollation LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum),
	LATERAL (SELECT coalesce(adbin, t.typdefaultbin)) AS d(tree)
ORDER BY rel, num`

	checksQuery = typeChains + `
SELECT conrelid, conname::text, pg_get_expr(conbin, conrelid), convalidated, '', true, true FROM pg_constraint WHERE conrelid = ANY ($1) AND contype = 'c'
UNION ALL SELECT rel, conname::text, pg_get_expr(conbin, 0), convalidated, attname::text, coalesce(deterministic, true), coalesce(bytewise, false)
FROM chain JOIN pg_constraint ON contypid = type AND contype = 'c' JOIN pg_type t ON t.oid = type JOIN pg_attribute ON (attrelid, attnum) = (rel, num)
	LEFT JOIN collations ON id = typcollation
ORDER BY 1, 2, 5`

	uniqueIndexesQuery = `
SELECT indrelid, indexrelid, relname::text,
	ARRAY(SELECT attname::text FROM unnest(indkey) WITH ORDINALITY k(n, at) JOIN pg_attribute ON attrelid = indrelid AND attnum = n WHERE at <= indnkeyatts ORDER BY at),
	indisprimary, indisexclusion, indisvalid, indexprs IS NOT NULL, coalesce((to_jsonb(i)->>'indnullsnotdistinct')::bool, false),
	NOT EXISTS (SELECT FROM pg_collation WHERE oid = ANY (indcollation) AND NOT collisdeterministic)
		AND NOT EXISTS (SELECT FROM pg_opclass WHERE oid = ANY (indclass) AND opcnamespace <> 'pg_catalog'::regnamespace),
	coalesce(pg_get_expr(indpred, indrelid), '')
FROM pg_index i JOIN pg_class c ON c.oid = indexrelid WHERE indrelid = ANY ($1) AND (indisunique OR indisexclusion) ORDER BY 1, NOT indisprimary, 3`

	foreignKeysQuery = `
SELECT conrelid, confrelid, conindid, conname::text, (SELECT relname::text FROM pg_class WHERE oid = conrelid), (SELECT relname::text FROM pg_class WHERE oid = confrelid),
	ARRAY(SELECT attname::text FROM unnest(conkey) WITH ORDINALITY k(n, at) JOIN pg_attribute ON attrelid = conrelid AND attnum = n ORDER BY at),
	ARRAY(SELECT attname::text FROM unnest(confkey) WITH ORDINALITY k(n, at) JOIN pg_attribute ON attrelid = confrelid AND attnum = n ORDER BY at),
	convalidated, confmatchtype = 'f', confupdtype IN ('c', 'n', 'd'), coalesce(NOT to_jsonb(conkey) <@ nullif(to_jsonb(c)->'confdelsetcols', 'null'), false), confdeltype::text
FROM pg_constraint c WHERE contype = 'f' AND conparentid = 0 AND (conrelid = ANY ($1) OR confrelid = ANY ($1)) ORDER BY 4, 1`

	// In tgtype, 1 marks a trigger for each row, 2 BEFORE, 4 INSERT, 8 DELETE and 16 UPDATE.
	tableFactsQuery = `
WITH RECURSIVE tree(root, id) AS (SELECT id, id FROM unnest($1::oid[]) id UNION SELECT root, inhrelid FROM pg_inherits JOIN tree ON inhparent = id)
SELECT root, coalesce(min(tgname::text) FILTER (WHERE tgtype & 3 = 3 AND tgtype & 20 <> 0), ''), coalesce(min(tgname::text) FILTER (WHERE tgtype & 10 = 10), ''),
	bool_or(id <> root AND NOT relispartition)
FROM tree JOIN pg_class c ON c.oid = id LEFT JOIN pg_trigger ON tgrelid = id AND NOT tgisinternal AND tgenabled IN ('O', 'A') GROUP BY 1`
)

// constraintCatalog is what the catalog says about the constraints of a reader's tables.
type constraintCatalog struct {
	tables      []tableFacts
	columns     []columnFacts
	checks      []checkFacts
	indexes     []indexFacts
	foreignKeys []foreignKeyFacts
}

// tableFacts is a row of tableFactsQuery.
type tableFacts struct {
	Table uint32
	// BeforeWrite and BeforeDelete name a trigger, or are empty.
	BeforeWrite, BeforeDelete string
	Inherited                 bool // by a table that is no partition
}

// columnFacts is a row of columnFactsQuery. The type is that behind the column's domains.
type columnFacts struct {
	Table                         uint32
	Name, Type                    string
	Enum                          bool
	Modifier                      int32
	Deterministic, Bytewise, UTF8 bool
	DomainNotNull                 bool
	NotNullName                   string // from PostgreSQL 18 on
	Constant                      string // the expression of a constant default
}

// checkFacts is a row of checksQuery. Column and the facts about the collation are set for the check of a domain.
type checkFacts struct {
	Table                   uint32
	Name, Expression        string
	Valid                   bool
	Column                  string
	Deterministic, Bytewise bool
}

// indexFacts is a row of uniqueIndexesQuery.
type indexFacts struct {
	Table, OID                                         uint32
	Name                                               string
	Columns                                            []string
	Primary, Exclusion, Valid, Expressions, NullsEqual bool
	Plain                                              bool // its collations and operator classes have the equality of the stored values
	Predicate                                          string
}

// foreignKeyFacts is a row of foreignKeysQuery.
type foreignKeyFacts struct {
	Table, Parent, Index                 uint32
	Name, TableName, ParentName          string
	Columns, ParentColumns               []string
	Valid, MatchFull, OnUpdate, SetsSome bool
	OnDelete                             string
}

// readConstraints takes one batch, which is a transaction, for all tables.
func readConstraints(ctx context.Context, q pgtable.Querier, tables []*table) (*constraintCatalog, error) {
	var oids []uint32
	for _, t := range tables {
		oids = append(oids, t.codec.Table.OID)
	}
	c, b := new(constraintCatalog), new(pgx.Batch)
	b.Queue(pgtable.SetLocal() + deparseSettings)
	collect(b.Queue(tableFactsQuery, oids), &c.tables)
	collect(b.Queue(columnFactsQuery, oids), &c.columns)
	collect(b.Queue(checksQuery, oids), &c.checks)
	collect(b.Queue(uniqueIndexesQuery, oids), &c.indexes)
	collect(b.Queue(foreignKeysQuery, oids), &c.foreignKeys)
	if err := q.SendBatch(ctx, b).Close(); err != nil {
		return nil, fmt.Errorf("read the constraints of the tables: %w", err)
	}
	return c, nil
}

func collect[T any](query *pgx.QueuedQuery, into *[]T) {
	query.Query(func(rows pgx.Rows) (err error) {
		*into, err = pgx.CollectRows(rows, pgx.RowToStructByPos[T])
		return err
	})
}

// where returns the elements of a list that match.
func where[T any](list []T, matches func(*T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return !matches(&x) })
}
