package postgres

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
)

// errAltered is the cause of the *SchemaError for a table that has changed since its catalog was read.
var errAltered = errors.New("postgres: the table has been altered")

// tableTraits is what makes the order of a table's statements matter.
type tableTraits struct {
	// Its triggers include rules, and see every statement.
	rowSkipping
	// constrained are the columns that a foreign key, a unique index or an exclusion constraint looks at, and computed says
	// that one of them is generated from others.
	constrained []string
	computed    bool
	// refers says that it has a foreign key, and related that it is on either side of one or has a second unique index.
	refers, related bool
	// depth is the length of its longest chain of mapped parents, without cycles.
	depth int
	// cascades says that the delete of a parent deletes its rows, and nulled are the columns that it sets instead.
	cascades bool
	nulled   []string
	resets   bool // one of those gets its default
	// paths lead to the tables that its deletes reach, if it is a reader's.
	paths []cascadePath
	// outgoing are its foreign keys to mapped tables, and incoming theirs to it, if some table is shared.
	outgoing, incoming []reference
	// family is the table with its partitions, or with the tables that inherit from it.
	family []uint32
}

func (t *tableTraits) constrains(column string) bool {
	return t.computed || slices.Contains(t.constrained, column)
}

// acted reports whether the delete of a parent changes the table.
func (t *tableTraits) acted() bool { return t.cascades || len(t.nulled) > 0 }

// independent reports whether nothing depends on when the table's rows are written.
func (t *tableTraits) independent() bool { return !t.triggers && !t.related }

const (
	// familyQuery returns the tables $1 and their partitions, each with the table that it is part of.
	familyQuery = `WITH RECURSIVE family AS (
			SELECT root, root AS oid FROM unnest($1::oid[]) root UNION SELECT root, inhrelid FROM family JOIN pg_inherits ON inhparent = oid
		) SELECT coalesce(array_agg(root ORDER BY root, oid), '{}'), coalesce(array_agg(oid ORDER BY root, oid), '{}') FROM family`

	traitsQuery = `WITH family AS (SELECT root, oid FROM unnest($1::oid[], $2::oid[]) AS x(root, oid)), constrained AS (
			SELECT root, attname::text, attgenerated <> '' AS generated FROM family f JOIN pg_attribute ON attrelid = f.oid AND attnum > 0
			WHERE EXISTS (SELECT FROM pg_constraint WHERE contype = 'f' AND (conrelid = f.oid AND attnum = ANY (conkey) OR confrelid = f.oid AND attnum = ANY (confkey)))
				OR EXISTS (SELECT FROM pg_index WHERE indrelid = f.oid AND (indisunique OR indisexclusion) AND (attnum = ANY (indkey) OR EXISTS (
					SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = indexrelid AND refobjid = f.oid AND refobjsubid = attnum)))
		), triggers AS (SELECT root, tgdeferrable FROM family f JOIN pg_trigger ON tgrelid = f.oid AND NOT tgisinternal AND tgenabled <> 'D')
		SELECT c.oid, c.relhasrules OR EXISTS (SELECT FROM triggers WHERE root = c.oid), EXISTS (SELECT FROM triggers WHERE root = c.oid AND tgdeferrable),
			ARRAY(SELECT DISTINCT attname FROM constrained WHERE root = c.oid), EXISTS (SELECT FROM constrained WHERE root = c.oid AND generated),
			ARRAY(SELECT DISTINCT confrelid FROM family f JOIN pg_constraint ON conrelid = f.oid AND contype = 'f' WHERE root = c.oid),
			EXISTS (SELECT FROM pg_constraint WHERE confrelid = c.oid) OR (SELECT count(*) > 1 FROM pg_index WHERE indrelid = c.oid AND (indisunique OR indisexclusion)),
			row_security_active(c.oid), EXISTS (SELECT FROM family f JOIN pg_constraint ON conrelid = f.oid AND confdeltype = 'c' WHERE root = c.oid),
			ARRAY(SELECT DISTINCT attname::text FROM family f JOIN pg_constraint ON conrelid = f.oid AND confdeltype IN ('n', 'd')
				JOIN pg_attribute ON attrelid = f.oid AND attnum = ANY (conkey) WHERE root = c.oid),
			ARRAY(SELECT oid FROM family WHERE root = c.oid),
			EXISTS (SELECT FROM family f JOIN pg_constraint ON conrelid = f.oid AND confdeltype = 'd' WHERE root = c.oid)
		FROM pg_class c WHERE c.oid = ANY ($1)`

	// traitsStamp changes with the columns, rules and row security of the tables $1, whose names are $2, and with the
	// indexes, triggers, foreign keys and partitions of their family $3. Foreign keys have triggers on both sides.
	// The subqueries hide the arrays from the planner, which would otherwise plan it anew for each batch.
	traitsStamp = `WITH family AS (SELECT unnest((SELECT $3::oid[]))) SELECT concat(
		(SELECT string_agg(xmin::text, ' ' ORDER BY attrelid, attnum) FROM pg_attribute WHERE attrelid = ANY ((SELECT $1::oid[])::oid[]) AND attnum > 0), '/',
		(SELECT string_agg(concat(relhasrules, row_security_active(oid)), ' ' ORDER BY oid) FROM pg_class WHERE oid = ANY ((SELECT $1::oid[])::oid[])), '/',
		(SELECT string_agg(xmin::text, ' ' ORDER BY indexrelid) FROM pg_index WHERE indrelid IN (TABLE family)), '/',
		(SELECT string_agg(xmin::text, ' ' ORDER BY oid) FROM pg_trigger WHERE tgrelid IN (TABLE family)), '/',
		(SELECT string_agg(inhrelid::text, ' ' ORDER BY inhrelid) FROM pg_inherits WHERE inhparent IN (TABLE family)), '/',
		(SELECT string_agg(to_regclass(name)::oid::text, ' ') FROM unnest((SELECT $2::text[])) name))`
)

// traitsRow is a row of traitsQuery.
type traitsRow struct {
	OID                uint32
	Triggers, Deferred bool
	Constrained        []string
	Computed           bool
	Parents            []uint32
	Related            bool
	Policies, Cascades bool
	Nulled             []string
	Family             []uint32
	Resets             bool
}

// readTraitsStamp returns traitsStamp for the mapped tables.
func (c *catalog) readTraitsStamp(ctx context.Context, tx pgx.Tx) (stamp string, err error) {
	var names []string
	for _, l := range c.layouts() {
		names = append(names, l.table.quoted())
	}
	err = tx.QueryRow(ctx, traitsStamp, c.oids(), names, c.family).Scan(&stamp)
	return stamp, err
}

// readTraits completes the layouts of the mapped tables for an ordered sink.
func (w *Writer) readTraits(ctx context.Context, tx pgx.Tx, c *catalog) (err error) {
	if !w.cfg.Ordered {
		return nil
	}
	for _, f := range w.unmapped.forgetMapped(c.layouts()) {
		w.log.Warn("postgres: a field has got a column, which lacks the values that were written before (reader verify finds those entries)",
			"sink", w.cfg.Name, "space", f.space, "field", f.field)
	}
	// The stamp is of the family, and must be older than all that is read of that. So the family is read before and after it.
	var roots, family []uint32
	if err := tx.QueryRow(ctx, familyQuery, c.oids()).Scan(nil, &c.family); err != nil {
		return err
	}
	if c.traitsStamp, err = c.readTraitsStamp(ctx, tx); err != nil {
		return err
	}
	if err := tx.QueryRow(ctx, familyQuery, c.oids()).Scan(&roots, &family); err != nil {
		return err
	}
	if !slices.Equal(family, c.family) {
		c.traitsStamp = "" // the first batch has the catalog read again
	}
	rows, err := tx.Query(ctx, traitsQuery, roots, family)
	if err != nil {
		return err
	}
	tables, err := pgx.CollectRows(rows, pgx.RowToStructByPos[traitsRow])
	parents := map[uint32][]uint32{}
	for _, t := range tables {
		parents[t.OID], c.deferredTriggers = t.Parents, c.deferredTriggers || t.Deferred
	}
	depths := map[uint32]int{}
	for _, l := range c.layouts() {
		if at := slices.IndexFunc(tables, func(t traitsRow) bool { return t.OID == l.oid }); at >= 0 {
			t := &tables[at]
			l.traits = tableTraits{
				rowSkipping: rowSkipping{triggers: t.Triggers, policies: t.Policies}, constrained: t.Constrained, computed: t.Computed,
				cascades: t.Cascades, nulled: t.Nulled, resets: t.Resets, family: t.Family,
				refers: len(t.Parents) > 0, related: t.Related || len(t.Parents) > 0, depth: depthOf(l.oid, parents, depths),
			}
		}
	}
	if err == nil && w.sharesRows() {
		err = c.readReferences(ctx, tx)
	}
	if err != nil {
		return err
	}
	return c.readCascadePaths(ctx, tx)
}

// depthOf returns tableTraits.depth by a depth-first search, which depths memoizes.
func depthOf(table uint32, parents map[uint32][]uint32, depths map[uint32]int) int {
	if depth, seen := depths[table]; seen {
		return depth
	}
	depths[table] = 0 // a cycle ends here
	depth := 0
	for _, parent := range parents[table] {
		depth = max(depth, depthOf(parent, parents, depths)+1)
	}
	depths[table] = depth
	return depth
}

// checkTraits fails if a mapped table has changed since the catalog was read.
func (o *orderedSession) checkTraits() error {
	stamp, err := o.readTraitsStamp(o.ctx, o.tx)
	if err != nil || stamp == o.traitsStamp {
		return err
	}
	return &SchemaError{Table: "of the writer", Problem: "a mapped table has changed", Hint: "the sink reads it again and retries", Err: errAltered}
}
