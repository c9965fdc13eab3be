package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// maxDefaultBytes limits a constant default that the grid fills in. A larger one comes back from the table.
const maxDefaultBytes = 256

// namedTree is treeQuery for the table whose quoted name is in a column called name.
const namedTree = `(WITH RECURSIVE tree(oid) AS (SELECT to_regclass(name)::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = tree.oid) TABLE tree)`

// ownedVersionsQuery fingerprints the columns, their types, the files, the triggers and the rules of each table in $1.
const ownedVersionsQuery = `
SELECT md5(concat(` + pgtable.ColumnsVersion + `,
	(SELECT string_agg(concat(' ', t.xmin), '' ORDER BY attnum) FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = to_regclass(name) AND attnum > 0),
	(SELECT string_agg(concat(' ', relfilenode, relhasrules), '' ORDER BY oid) FROM pg_class WHERE oid IN ` + namedTree + `),
	(SELECT string_agg(concat(' ', t.xmin, ':', p.xmin), '' ORDER BY t.oid) FROM pg_trigger t JOIN pg_proc p ON p.oid = tgfoid
		WHERE NOT tgisinternal AND tgrelid IN ` + namedTree + `),
	(SELECT string_agg(concat(' ', xmin), '' ORDER BY oid) FROM pg_enum)))
FROM unnest($1::text[]) WITH ORDINALITY AS tables(name, at) ORDER BY at`

// enumLabels is an expression for the digests of the enum labels in the type of the pg_attribute row a, also inside
// domains and arrays.
const enumLabels = `ARRAY(WITH RECURSIVE types(oid) AS (SELECT a.atttypid UNION SELECT greatest(typbasetype, typelem) FROM types JOIN pg_type USING (oid))
	SELECT left(md5(concat(e.oid, ':', enumlabel)), 8) FROM types JOIN pg_enum e ON enumtypid = types.oid ORDER BY e.oid)`

// ownedTableQuery describes the table named $1. A role that may not see the server's identifier has only that of the database.
const ownedTableQuery = `
SELECT concat_ws(':', CASE WHEN has_function_privilege('pg_control_system()', 'EXECUTE') THEN 'known' END,
		(SELECT oid FROM pg_database WHERE datname = current_database()), to_regclass(name)::oid),
	` + pgtable.ColumnsVersion + `,
	(SELECT left(md5(coalesce(string_agg(relfilenode::text, ' ' ORDER BY oid), '')), 16) FROM pg_class WHERE oid IN ` + namedTree + `),
	EXISTS (SELECT FROM pg_class WHERE relhasrules AND oid IN ` + namedTree + `)
FROM (SELECT $1::text) AS tables(name)`

// ownedColumnsQuery describes the columns of table $1.
const ownedColumnsQuery = `
SELECT attname::text, a.xmin::text, ` + enumLabels + `, ` + pgtable.ConstantExpression + `
FROM pg_attribute a JOIN pg_type t ON t.oid = atttypid LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum),
	LATERAL (SELECT coalesce(adbin, typdefaultbin)) AS d(tree)
WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped`

// ownedColumnRow is a row of ownedColumnsQuery.
type ownedColumnRow struct {
	Name, Version string
	Labels        []string
	Constant      string // the expression of the default, or empty
}

var _ source.Rereader = (*database)(nil)

// OwnedVersions implements source.Rereader.
func (db *database) OwnedVersions(ctx context.Context) ([]string, error) {
	var names []string
	for i := range db.config.Tables {
		if t := &db.config.Tables[i]; !t.followed() {
			names = append(names, t.quoted)
		}
	}
	owned, err := queryAll(ctx, db, pgx.RowTo[string], ownedVersionsQuery, names)
	if err != nil {
		return nil, fmt.Errorf("read the catalog: %w", err)
	}
	versions := make([]string, len(db.config.Tables))
	for i := range versions {
		if !db.config.Tables[i].followed() {
			versions[i], owned = owned[0], owned[1:]
		}
	}
	return versions, nil
}

// Widens implements source.Rereader.
func (*database) Widens(wide, narrow string) bool { return holdsAllOf(wide, narrow) }

// DescribeOwned implements source.Rereader.
func (db *database) DescribeOwned(ctx context.Context, index int) (owned *source.OwnedTable, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = db.withTable(ctx, index, func(t *table) (err error) {
		if owned, err = db.describeOwned(ctx, t); err != nil {
			return fmt.Errorf("read the catalog for %s: %w", t, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, c := range db.config.Tables[index].Columns {
		if !slices.ContainsFunc(owned.Columns, func(x source.OwnedColumn) bool { return x.Name == c.Name }) {
			owned.Missing = append(owned.Missing, c.Name)
		}
	}
	return owned, nil
}

// describeOwned fails with source.ErrTablesChanged unless t is current after its last query.
func (db *database) describeOwned(ctx context.Context, t *table) (*source.OwnedTable, error) {
	owned := new(source.OwnedTable)
	if err := db.pool.QueryRow(ctx, ownedTableQuery, t.quoted).Scan(&owned.Identity, &owned.Version, &owned.Storage, &owned.Triggers); err != nil {
		return nil, err
	}
	triggered, err := db.triggeredColumns(ctx, t, owned)
	if err != nil {
		return nil, err
	}
	found, err := db.readOwnedColumns(ctx, t)
	if err != nil {
		return nil, err
	}
	for i := range t.codec.Table.Columns {
		c := &t.codec.Table.Columns[i]
		x := source.OwnedColumn{
			Name: c.Name, Number: t.numbers[c.Name], Mapped: t.codec.Position(c.Name) >= 0, Type: c.Type.Name,
			Version: found[c.Name].Version, Labels: found[c.Name].Labels,
		}
		if x.Mapped && !slices.Contains(t.keyColumns(), c.Name) {
			if x.Default, err = db.constantDefault(ctx, t, c, found[c.Name].Constant); err != nil {
				return nil, err
			}
			x.Drawn, x.Generated, x.Triggered = c.Default && x.Default == nil, c.Generated, slices.Contains(triggered, c.Name)
		}
		owned.Columns = append(owned.Columns, x)
	}
	if err := db.noteKeyDefaults(ctx, t, owned, found); err != nil {
		return nil, err
	}
	server := "SELECT ''"
	if strings.HasPrefix(owned.Identity, "known") {
		server = "SELECT system_identifier FROM pg_control_system()"
	}
	return owned, db.query(ctx, t, server, nil, func(row [][]byte) { owned.Identity = string(row[0]) + strings.TrimPrefix(owned.Identity, "known") })
}

// triggeredColumns returns the columns that the table's own triggers are known to set, and notes whether they may set any.
func (db *database) triggeredColumns(ctx context.Context, t *table, owned *source.OwnedTable) (names []string, err error) {
	triggers, err := db.triggersOf(ctx, t)
	for i := range triggers {
		if x := &triggers[i]; x.Own && !writesOnlyOtherTables(x, t) {
			names, owned.Triggers = append(names, t.columnsSetBy(x)...), true
		}
	}
	return names, err
}

func (db *database) readOwnedColumns(ctx context.Context, t *table) (map[string]ownedColumnRow, error) {
	rows, err := db.pool.Query(ctx, ownedColumnsQuery, t.codec.Table.OID)
	if err != nil {
		return nil, err
	}
	list, err := pgx.CollectRows(rows, pgx.RowToStructByPos[ownedColumnRow])
	found := make(map[string]ownedColumnRow, len(list))
	for _, c := range list {
		found[c.Name] = c
	}
	return found, err
}

// constantDefault has the server evaluate a default. It returns nil for none, and for one that no field can have.
func (db *database) constantDefault(ctx context.Context, t *table, c *pgtable.Column, expression string) (value []byte, err error) {
	if expression == "" {
		return nil, nil
	}
	var unfit error
	err = db.query(ctx, t, fmt.Sprintf("SELECT (%s)::%s", expression, c.Type.Name), nil, func(row [][]byte) {
		if value = msgp.AppendNil(nil); row[0] != nil {
			value, unfit = c.Type.AppendValue(nil, row[0])
		}
	})
	// The server has refused the value, or a type that the role may not name.
	if state := sqlState(err); strings.HasPrefix(state, dataException) || strings.HasPrefix(state, integrityViolation) || strings.HasPrefix(state, invalidStatement) {
		return nil, nil
	}
	if unfit != nil || len(value) > maxDefaultBytes {
		value = nil
	}
	return value, err
}
