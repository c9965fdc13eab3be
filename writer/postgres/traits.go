package postgres

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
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

// readTraitsStamp returns the stamp of the mapped tables.
func (c *catalog) readTraitsStamp(ctx context.Context, tx pgx.Tx) (stamp string, err error) {
	var names []string
	for _, l := range c.layouts() {
		names = append(names, l.table.quoted())
	}
	err = tx.QueryRow(ctx, pgtable.TraitsStampQuery, c.oids(), names, c.family).Scan(&stamp)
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
	if err := tx.QueryRow(ctx, pgtable.FamilyQuery, c.oids()).Scan(nil, &c.family); err != nil {
		return err
	}
	if c.traitsStamp, err = c.readTraitsStamp(ctx, tx); err != nil {
		return err
	}
	if err := tx.QueryRow(ctx, pgtable.FamilyQuery, c.oids()).Scan(&roots, &family); err != nil {
		return err
	}
	if !slices.Equal(family, c.family) {
		c.traitsStamp = "" // the first batch has the catalog read again
	}
	rows, err := tx.Query(ctx, pgtable.TraitsQuery, roots, family)
	if err != nil {
		return err
	}
	tables, err := pgx.CollectRows(rows, pgx.RowToStructByPos[pgtable.Traits])
	parents := map[uint32][]uint32{}
	for _, t := range tables {
		parents[t.OID], c.deferredTriggers = t.Parents, c.deferredTriggers || t.Deferred
	}
	depths := map[uint32]int{}
	for _, l := range c.layouts() {
		if at := slices.IndexFunc(tables, func(t pgtable.Traits) bool { return t.OID == l.oid }); at >= 0 {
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
