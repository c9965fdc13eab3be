package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// schemaFormat is the version of the writer's own tables. Tables of another one
// are refused, never guessed at.
const schemaFormat = 1

// schemaLock is the advisory lock under which tables are created: two writers that
// start at once would otherwise create the same one. Its number means nothing.
const schemaLock = 0x7370_6163_6567_7264

// relation is a table as it has to be.
type relation struct {
	name    tableName
	columns []relationColumn
	// more follows the columns where the table is created: constraints.
	more string
	// with is the storage parameters of a created table.
	with string
	// unique are the columns that a unique index must have, alone and in any order.
	unique []string
	// index is a column that a created table also gets an index on; "": none.
	index string
}

type relationColumn struct {
	name, typ string
	notNull   bool
	// made by the server if the writer gives none
	generated string
}

func required(name, typ string) relationColumn {
	return relationColumn{name: name, typ: typ, notNull: true}
}

func optional(name, typ string) relationColumn { return relationColumn{name: name, typ: typ} }

// ownRelations returns the writer's tables, without entry.
func ownRelations(schema string, journal bool) []relation {
	in := func(table string) tableName { return tableName{schema, table} }
	all := []relation{
		{name: in("format"), columns: []relationColumn{required("version", "integer")}},
		{name: in("sink"), columns: []relationColumn{
			{name: "id", typ: "smallint", notNull: true, generated: "GENERATED ALWAYS AS IDENTITY"},
			required("name", "text"), optional("partitions", "integer"),
		}, more: "PRIMARY KEY (id), UNIQUE (name)", unique: []string{"name"}},
		{name: in("watermark"), columns: []relationColumn{
			required("sink", "smallint"), required("partition", "smallint"), required("history", "bytea"),
			required("epoch", "bigint"), required("seq", "bigint"), required("clock", "bigint"),
			required("build", "bigint"), required("build_history", "bytea"), required("build_epoch", "bigint"),
			required("settled", "bigint"),
			// Written with every batch: room for the next version of the row.
		}, more: "PRIMARY KEY (sink, partition)", with: "fillfactor = 40", unique: []string{"sink", "partition"}},
		{name: in("space"), columns: []relationColumn{
			required("sink", "smallint"), required("partition", "smallint"), required("id", "integer"),
			required("name", "text"), required("relation", "text"), required("definition", "bytea"),
		}, more: "PRIMARY KEY (sink, partition, id)", unique: []string{"sink", "partition", "id"}},
		{name: in("dead_letter"), columns: []relationColumn{
			required("sink", "smallint"), required("partition", "smallint"), required("seq", "bigint"), required("parked", "boolean"),
			required("reason", "text"), required("space", "integer"), required("key", "bytea"), required("change", "bytea"),
			required("at", "timestamp with time zone"),
		}, more: "PRIMARY KEY (sink, partition, seq)", unique: []string{"sink", "partition", "seq"}},
		{name: in("stage"), columns: []relationColumn{
			required("sink", "smallint"), required("partition", "smallint"), required("build", "bigint"), required("space", "integer"),
			required("key", "bytea"), required("entry", "bytea"),
		}, more: "PRIMARY KEY (sink, partition, build, space, key)", unique: []string{"sink", "partition", "build", "space", "key"}},
	}
	all = append(all, relation{name: in("content"), columns: []relationColumn{
		required("sink", "smallint"), required("partition", "smallint"), required("digest", "bytea"),
	}, more: "PRIMARY KEY (sink, partition)", unique: []string{"sink", "partition"}}, relation{name: in("mapped"), columns: []relationColumn{
		required("relation", "oid"), required("sink", "smallint"), required("space", "text"), required("partition_column", "text"),
		required("name", "text"),
	}, more: "PRIMARY KEY (relation)", unique: []string{"relation"}})
	if journal {
		all = append(all, relation{name: in("journal"), columns: []relationColumn{
			{name: "id", typ: "bigint", notNull: true, generated: "GENERATED ALWAYS AS IDENTITY"},
			required("sink", "smallint"), required("partition", "smallint"), required("history", "bytea"), required("seq", "bigint"),
			required("op", "smallint"), required("space", "integer"), required("key", "bytea"), required("value", "bytea"),
		}})
	}
	return all
}

// relation returns the table of a layout as it has to be.
func (l *layout) relation() relation {
	r := relation{name: l.table}
	for _, c := range l.columns {
		r.columns = append(r.columns, relationColumn{name: c.name, typ: c.typ.name + c.modifier, notNull: c.notNull})
	}
	for _, k := range l.keys {
		r.unique = append(r.unique, l.columns[k].name)
	}
	if l.shared {
		r.columns = append(r.columns, required("sink", "smallint"))
		r.unique = append([]string{"sink"}, r.unique...)
	} else {
		// Whole partitions are replaced and dropped, and found by it.
		r.index = l.columnOf(fromPartition).name
	}
	r.more = "PRIMARY KEY (" + quoteList(r.unique) + ")"
	return r
}

// create returns the statements that create the table.
func (r *relation) create() string {
	var parts []string
	for _, c := range r.columns {
		part := quote(c.name) + " " + c.typ
		if c.generated != "" {
			part += " " + c.generated
		}
		if c.notNull {
			part += " NOT NULL"
		}
		parts = append(parts, part)
	}
	if r.more != "" {
		parts = append(parts, r.more)
	}
	sql := "CREATE TABLE " + r.name.quoted() + " (" + strings.Join(parts, ", ") + ")"
	if r.with != "" {
		sql += " WITH (" + r.with + ")"
	}
	if r.index != "" {
		sql += "; CREATE INDEX ON " + r.name.quoted() + " (" + quote(r.index) + ")"
	}
	return sql
}

// ensure checks that the table is there as it has to be. A missing one is created
// if create says so.
func (r *relation) ensure(ctx context.Context, tx pgx.Tx, create bool) error {
	columns, err := pgtable.ReadDeclaredColumns(ctx, tx, r.name.quoted())
	if err != nil {
		return err
	}
	if len(columns) == 0 {
		sql, err := r.creation(ctx, tx)
		if err != nil {
			return err
		}
		if !create {
			return &SchemaError{Table: r.name.String(), Problem: "it is not there", Hint: "run: " + sql}
		}
		_, err = tx.Exec(ctx, sql)
		return err
	}
	if err := r.checkKind(ctx, tx); err != nil {
		return err
	}
	var wrong problemList
	r.compare(columns, &wrong)
	if err := r.checkUnique(ctx, tx, &wrong); err != nil {
		return err
	}
	if r.index != "" && len(wrong.problems) > 0 { // only a mapped table has one
		wrong.hints = append(wrong.hints, "or, "+existingHint)
	}
	return wrong.err(r.name)
}

// creation returns the statements that create the table, with its schema if that is missing.
func (r *relation) creation(ctx context.Context, tx pgx.Tx) (string, error) {
	var there bool
	err := tx.QueryRow(ctx, "SELECT $1 = '' OR EXISTS (SELECT FROM pg_namespace WHERE nspname = $1)", r.name.schema).Scan(&there)
	if err != nil || there {
		return r.create(), err
	}
	return "CREATE SCHEMA " + quote(r.name.schema) + "; " + r.create(), nil
}

// checkKind checks that the name is that of a table: nothing else can have the unique
// index that rows are written by.
func (r *relation) checkKind(ctx context.Context, tx pgx.Tx) error {
	kind, err := pgtable.KindUnlessTable(ctx, tx, r.name.quoted())
	if err != nil || kind == "" {
		return err
	}
	return &SchemaError{
		Table: r.name.String(), Problem: "it is " + kind + ", and rows can be written into a table only",
		Hint: "name a table of this database, or a name that is free: it is then created",
	}
}

// compare checks the columns of a table that is there.
func (r *relation) compare(columns []pgtable.DeclaredColumn, wrong *problemList) {
	var additions []string
	for _, c := range r.columns {
		i := slices.IndexFunc(columns, func(f pgtable.DeclaredColumn) bool { return f.Name == c.name })
		if i < 0 {
			wrong.add(fmt.Sprintf("column %s is not there", c.name), "")
			additions = append(additions, fmt.Sprintf("ADD COLUMN %s %s", quote(c.name), c.typ))
			continue
		}
		// Of a key it has to be known how much the column keeps.
		if is := columns[i].Type; !sameType(c.typ, is) || slices.Contains(r.unique, c.name) && c.typ != is {
			hint := fmt.Sprintf("run: ALTER TABLE %s ALTER COLUMN %s TYPE %s", r.name.quoted(), quote(c.name), c.typ)
			if t, _, err := parseType(is); err == nil && (!slices.Contains(r.unique, c.name) || slices.Contains(sources["$key"].types, t.name)) {
				hint = fmt.Sprintf("map it as %s, or %s", is, hint)
			}
			wrong.add(fmt.Sprintf("column %s is of type %s, not %s", c.name, is, c.typ), hint)
		}
		columns = slices.Delete(columns, i, i+1)
	}
	if len(additions) > 0 {
		wrong.hints = append(wrong.hints, fmt.Sprintf("run: ALTER TABLE %s %s", r.name.quoted(), strings.Join(additions, ", ")))
	}
	for _, f := range columns {
		if f.NotNull && !f.Filled {
			wrong.add(fmt.Sprintf("column %s must not be NULL, has no default, and nothing is mapped to it", f.Name),
				"map a field to it, give it a default or let it be NULL")
		}
	}
}

// sameType reports whether a column of type is serves where want is asked for: a
// type without a modifier takes any.
func sameType(want, is string) bool {
	base, _, _ := strings.Cut(is, "(")
	return want == is || want == base
}

// checkUnique checks that a unique index over the key is there, without which no
// row could be found again.
func (r *relation) checkUnique(ctx context.Context, tx pgx.Tx, wrong *problemList) error {
	if len(r.unique) == 0 {
		return nil
	}
	there, err := pgtable.HasUniqueIndex(ctx, tx, r.name.quoted(), r.unique)
	if err != nil || there {
		return err
	}
	wrong.add("there is no unique index on exactly "+strings.Join(r.unique, ", "),
		fmt.Sprintf("run: CREATE UNIQUE INDEX ON %s (%s)", r.name.quoted(), quoteList(r.unique)))
	return nil
}
