package pgtable

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
)

// constantExpression is the text of the default whose parse tree is in a column called tree, if that has only constants,
// arrays, and immutable functions of the server itself, which the casts are.
const constantExpression = `CASE WHEN attgenerated = '' AND attidentity = '' AND tree::text !~ '\{(?!(CONST|RELABELTYPE|COERCETODOMAIN|FUNCEXPR|ARRAYEXPR|ARRAYCOERCEEXPR|CASETESTEXPR) )'
		AND NOT EXISTS (SELECT FROM regexp_matches(tree::text, ':funcid (\d+)', 'g') f(id) JOIN pg_proc p ON p.oid = id[1]::oid
			WHERE provolatile <> 'i' OR pronamespace <> 'pg_catalog'::regnamespace)
	THEN pg_get_expr(tree, 0) ELSE '' END`

// constraintsVersionQuery fingerprints what ReadConstraints reads for the tables named in $1, without a lock on them. The xmin
// of a catalog row changes whenever the row does.
const constraintsVersionQuery = `
WITH RECURSIVE roots AS MATERIALIZED (SELECT to_regclass(name)::oid AS id FROM unnest($1::text[]) name),
tables(id) AS (TABLE roots UNION SELECT inhrelid FROM pg_inherits JOIN tables ON inhparent = id)
SELECT md5(concat(ARRAY(TABLE roots), ` + codeVersion + `, string_agg(part, ' ' ORDER BY part))) FROM (
	SELECT concat('a', attrelid, ':', attnum, ':', xmin) FROM pg_attribute WHERE attrelid IN (TABLE tables) AND attnum > 0
	UNION ALL SELECT concat('c', oid, ':', xmin) FROM pg_constraint WHERE conrelid IN (TABLE tables) OR confrelid IN (TABLE tables) OR contypid <> 0
	UNION ALL SELECT concat('i', relname, ':', i.xmin) FROM pg_index i JOIN pg_class c ON c.oid = indexrelid WHERE indrelid IN (TABLE tables)
	UNION ALL SELECT concat('g', t.oid, ':', t.xmin, ':', p.xmin) FROM pg_trigger t JOIN pg_proc p ON p.oid = tgfoid WHERE NOT tgisinternal
	UNION ALL SELECT concat('r', oid, ':', xmin) FROM pg_rewrite WHERE ev_class IN (TABLE tables)
	UNION ALL SELECT concat('d', oid, ':', xmin) FROM pg_attrdef WHERE adrelid IN (TABLE tables)
	UNION ALL SELECT concat('t', oid, ':', xmin) FROM pg_type WHERE typtype = 'd'
	UNION ALL SELECT concat('e', oid, ':', xmin) FROM pg_enum
	UNION ALL SELECT concat('h', oid, ':', relispartition, row_security_active(oid), md5(relpartbound::text)) FROM pg_class WHERE oid IN (TABLE tables)) parts(part)`

// deparseSettings makes the server print expressions as package pgexpr reads them. The queries are too short to be worth compiling.
const deparseSettings = `, set_config('search_path', 'pg_catalog', true), set_config('standard_conforming_strings', 'on', true),
	set_config('quote_all_identifiers', 'off', true), set_config('jit', 'off', true)`

// The following queries take the OIDs of tables. Columns that not all versions have are read through to_jsonb.
const (
	// family has each table as a root, with itself and all of its partitions and children.
	family = `
WITH RECURSIVE family(root, member) AS (SELECT id, id FROM unnest($1::oid[]) id UNION SELECT root, inhrelid FROM pg_inherits JOIN family ON inhparent = member)`

	// typeChains has a row for the type of each column, and one for each type that it is a domain over.
	typeChains = `
WITH RECURSIVE chain(rel, num, type) AS (SELECT attrelid, attnum, atttypid FROM pg_attribute WHERE attrelid = ANY ($1) AND attnum > 0 AND NOT attisdropped
	UNION ALL SELECT rel, num, typbasetype FROM chain JOIN pg_type ON oid = type WHERE typtype = 'd'),
domains AS MATERIALIZED (SELECT rel, num, max(typtypmod) AS modifier, bool_or(typnotnull) AS not_null FROM chain JOIN pg_type ON oid = type WHERE typtype = 'd' GROUP BY 1, 2),
collations(id, deterministic, bytewise, spelled) AS (SELECT l.oid, collisdeterministic, CASE collprovider
		WHEN 'd' THEN datcollate IN ('C', 'POSIX') AND coalesce(to_jsonb(d)->>'datlocprovider', 'c') = 'c' WHEN 'c' THEN collcollate IN ('C', 'POSIX') ELSE false END,
		l.oid::regcollation::text
	FROM pg_collation l, pg_database d WHERE datname = current_database())`

	tableFactsQuery = family + `
SELECT root, bool_or(member <> root AND NOT relispartition), row_security_active(root), coalesce(pg_get_partition_constraintdef(root), '')
FROM family JOIN pg_class c ON c.oid = member GROUP BY 1`

	// To print an expression for a table takes the square of its columns, so only a generated column gets that.
	columnFactsQuery = typeChains + `
SELECT rel, attname::text, CASE WHEN b.typname = 'citext' AND b.typtype = 'b' THEN 'citext' ELSE format_type(b.oid, NULL) END, b.typtype = 'e',
	greatest(atttypmod, domains.modifier), coalesce(spelled, ''), coalesce(deterministic, true), coalesce(bytewise, false), getdatabaseencoding() = 'UTF8',
	coalesce(domains.not_null, false),
	coalesce((SELECT min(conname::text) FROM pg_constraint WHERE conrelid = attrelid AND contype = 'n' AND conkey[1] = attnum), ''),
	` + constantExpression + `, coalesce(pg_get_expr(tree, CASE attgenerated WHEN '' THEN 0 ELSE attrelid END), '')
FROM chain JOIN pg_type b ON b.oid = type AND b.typtype <> 'd' JOIN pg_attribute a ON (attrelid, attnum) = (rel, num) JOIN pg_type t ON t.oid = atttypid
	LEFT JOIN domains USING (rel, num) LEFT JOIN collations ON id = attcollation LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum),
	LATERAL (SELECT coalesce(adbin, t.typdefaultbin)) AS d(tree)
ORDER BY rel, num`

	checksQuery = typeChains + `
SELECT conrelid, conname::text, pg_get_expr(conbin, conrelid), convalidated, '', '', true, true FROM pg_constraint WHERE conrelid = ANY ($1) AND contype = 'c'
UNION ALL SELECT rel, conname::text, pg_get_expr(conbin, 0), convalidated, attname::text, coalesce(spelled, ''), coalesce(deterministic, true), coalesce(bytewise, false)
FROM chain JOIN pg_constraint ON contypid = type AND contype = 'c' JOIN pg_type t ON t.oid = type JOIN pg_attribute ON (attrelid, attnum) = (rel, num)
	LEFT JOIN collations ON id = typcollation
ORDER BY 1, 2, 5`

	// The index of a partition is left out if it is a part of its parent's.
	indexFactsQuery = family + `
SELECT root, indexrelid, relname::text, (SELECT amname::text FROM pg_am WHERE oid = relam), member <> root,
	ARRAY(SELECT coalesce(attname::text, '') FROM unnest(indkey) WITH ORDINALITY k(n, at) LEFT JOIN pg_attribute ON attrelid = indrelid AND attnum = n ORDER BY at),
	ARRAY(SELECT CASE n WHEN 0 THEN pg_get_indexdef(indexrelid, at::int, false) ELSE '' END FROM unnest(indkey) WITH ORDINALITY k(n, at) ORDER BY at),
	indnkeyatts, indisunique, indisprimary, indisexclusion, indisvalid, indimmediate, coalesce((to_jsonb(i)->>'indnullsnotdistinct')::bool, false),
	NOT EXISTS (SELECT FROM pg_collation WHERE oid = ANY (indcollation) AND NOT collisdeterministic)
		AND NOT EXISTS (SELECT FROM pg_opclass WHERE oid = ANY (indclass) AND opcnamespace <> 'pg_catalog'::regnamespace AND opcname <> 'citext_ops'),
	ARRAY(SELECT opcname::text FROM unnest(indclass) WITH ORDINALITY k(class, at) JOIN pg_opclass ON oid = class ORDER BY at),
	coalesce(pg_get_expr(indpred, indrelid), '')
FROM family JOIN pg_index i ON indrelid = member JOIN pg_class c ON c.oid = indexrelid
WHERE member = root OR NOT relispartition ORDER BY 1, NOT indisprimary, 3`

	// A table is complete if it has a default partition, or one for every remainder of its hash. The shares are exact for the
	// usual moduli, and no rounding hides a missing one.
	partitionFactsQuery = family + `
SELECT root, (SELECT relname::text FROM pg_class WHERE oid = member), member = root, pg_get_partkeydef(member),
	ARRAY(SELECT pg_get_partition_constraintdef(inhrelid) FROM pg_inherits WHERE inhparent = member AND partstrat <> 'h' ORDER BY inhrelid)
FROM family JOIN pg_partitioned_table ON partrelid = member
WHERE partdefid = 0 AND NOT (partstrat = 'h' AND 1 = (SELECT coalesce(round(sum(1.0 / substring(pg_get_expr(relpartbound, oid) FROM 'modulus (\d+)')::int), 12), 0)
	FROM pg_inherits JOIN pg_class ON oid = inhrelid WHERE inhparent = member))
ORDER BY 1, 2`

	localFactsQuery = family + `
SELECT root, conname::text, relname::text, false FROM family JOIN pg_constraint ON conrelid = member JOIN pg_class c ON c.oid = member
WHERE member <> root AND (contype = 'c' AND coninhcount = 0 OR contype = 'f' AND conparentid = 0)
UNION ALL SELECT root, conname::text, relname::text, true FROM family JOIN pg_constraint ON confrelid = member JOIN pg_class c ON c.oid = member
WHERE member <> root AND contype = 'f' AND conparentid = 0
UNION ALL SELECT root, concat(relname, '_', a.attname, '_not_null'), relname::text, false FROM family JOIN pg_class c ON c.oid = member
	JOIN pg_attribute a ON a.attrelid = member AND a.attnotnull JOIN pg_attribute r ON r.attrelid = root AND r.attname = a.attname AND NOT r.attnotnull
ORDER BY 1, 2`
)

// DefaultCollation is the name of the database's own collation, by which citext compares.
const DefaultCollation = `"default"`

// Constraints is what the catalog says about all for which some tables may refuse a write.
type Constraints struct {
	Tables      []TableFacts
	Columns     []ColumnFacts
	Checks      []CheckFacts
	Indexes     []IndexFacts
	ForeignKeys []ForeignKeyFacts
	Triggers    []TriggerFacts
	Partitions  []PartitionFacts
	Local       []LocalFacts
	Code        Code
	// Foldings has the result of sqlrule.Folding for the collations that lower or citext may need, by their names.
	Foldings map[string]string
}

// TableFacts is about a table as a whole.
type TableFacts struct {
	Table     uint32
	Inherited bool // by a table that is no partition
	// RowSecurity says that policies apply to the current role.
	RowSecurity bool
	// Bounds is the condition on the rows of a table that is itself a partition.
	Bounds string
}

// ColumnFacts is about a column. The type is that behind its domains, and "citext" in any schema.
type ColumnFacts struct {
	Table                         uint32
	Name, Type                    string
	Enum                          bool
	Modifier                      int32
	Collation                     string // quoted for SQL, or empty
	Deterministic, Bytewise, UTF8 bool
	DomainNotNull                 bool
	NotNullName                   string // from PostgreSQL 18 on
	// Constant is the expression of a constant default, and Expression that of any default or of a generated column.
	Constant, Expression string
}

// CheckFacts is about a check. Column and the facts about the collation are set for the check of a domain.
type CheckFacts struct {
	Table                   uint32
	Name, Expression        string
	Valid                   bool
	Column, Collation       string
	Deterministic, Bytewise bool
}

// IndexFacts is about an index of any kind.
type IndexFacts struct {
	Table, OID   uint32
	Name, Method string
	OfPartition  bool // only one partition or child has it
	// Each part has a name in Parts or an expression in Expressions, and "" in the other. Those after the first Keys are only included.
	Parts, Expressions                []string
	Keys                              int16
	Unique, Primary, Exclusion, Valid bool
	// Immediate says that its constraint is not deferrable.
	Immediate, NullsEqual bool
	// Plain says that its collations and operator classes have the usual equality of their types.
	Plain     bool
	Classes   []string // the operator class of each key
	Predicate string
}

// Columns returns the Parts that are compared.
func (x *IndexFacts) Columns() []string { return x.Parts[:x.Keys:x.Keys] }

// PartitionFacts is about a partitioned table, or a partitioned partition of it, that may have no partition for a row.
type PartitionFacts struct {
	Table uint32
	Name  string
	Root  bool
	Key   string
	// Bounds has the condition of each partition, and none for a hash.
	Bounds []string
}

// LocalFacts is about a constraint, other than an index, that only one partition or child of a table has.
type LocalFacts struct {
	Table           uint32
	Name, Partition string
	Referenced      bool // it is a foreign key to the partition
}

// ConstraintsVersion returns a text that changes whenever the result of [ReadConstraints] may have. The names are quoted.
func ConstraintsVersion(ctx context.Context, db Querier, names []string) (version string, err error) {
	err = db.QueryRow(ctx, constraintsVersionQuery, names).Scan(&version)
	return version, err
}

// ReadConstraints takes one batch, which is a transaction, for all tables. It takes a second one if they ignore the case of text.
func ReadConstraints(ctx context.Context, db Querier, oids []uint32) (*Constraints, error) {
	c, b := new(Constraints), new(pgx.Batch)
	b.Queue(SetLocal() + deparseSettings)
	collectInto(b.Queue(tableFactsQuery, oids), &c.Tables)
	collectInto(b.Queue(columnFactsQuery, oids), &c.Columns)
	collectInto(b.Queue(checksQuery, oids), &c.Checks)
	collectInto(b.Queue(indexFactsQuery, oids), &c.Indexes)
	collectInto(b.Queue(foreignKeysQuery, oids), &c.ForeignKeys)
	collectInto(b.Queue(triggerFactsQuery, oids), &c.Triggers)
	collectInto(b.Queue(partitionFactsQuery, oids), &c.Partitions)
	collectInto(b.Queue(localFactsQuery, oids), &c.Local)
	c.Code.queue(b)
	err := db.SendBatch(ctx, b).Close()
	if err == nil {
		err = c.readFoldings(ctx, db)
	}
	if err != nil {
		return nil, fmt.Errorf("read the constraints of the tables: %w", err)
	}
	return c, nil
}

// readFoldings has the server show what lower does, because the name of a locale does not tell.
func (c *Constraints) readFoldings(ctx context.Context, db Querier) error {
	lowers := map[uint32]bool{}
	for i := range c.Checks {
		lowers[c.Checks[i].Table] = lowers[c.Checks[i].Table] || strings.Contains(c.Checks[i].Expression, "lower(")
	}
	for i := range c.Indexes {
		x := &c.Indexes[i]
		lowers[x.Table] = lowers[x.Table] || strings.Contains(x.Predicate+strings.Join(x.Expressions, " "), "lower(")
	}
	c.Foldings = map[string]string{}
	b := new(pgx.Batch)
	ask := func(collation string) {
		if _, asked := c.Foldings[collation]; asked {
			return
		}
		c.Foldings[collation] = ""
		b.Queue("SELECT pg_catalog.lower($1::text COLLATE "+collation+")", sqlrule.Sample()).QueryRow(func(row pgx.Row) error {
			var lowered string
			err := row.Scan(&lowered)
			c.Foldings[collation] = sqlrule.Folding(lowered)
			return err
		})
	}
	for i := range c.Columns {
		x := &c.Columns[i]
		if x.UTF8 && x.Type == "citext" {
			ask(DefaultCollation)
		}
		if x.UTF8 && x.Collation != "" && x.Deterministic && lowers[x.Table] {
			ask(x.Collation)
		}
	}
	if b.Len() == 0 {
		return nil
	}
	return db.SendBatch(ctx, b).Close()
}
