package postgres

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// contentDigest returns a digest of everything that determines which rows there are
// for a given grid: what the sink is given, the mappings, and the tables themselves,
// so that one that was dropped and made again is another. It is kept for each
// partition.
func (c *catalog) contentDigest(given string) []byte {
	h := sha256.New()
	fmt.Fprintf(h, "%q %d\n", given, c.shared.oid)
	if c.letters != utf8.MaxRune {
		// Earlier versions have written UTF-8 into such a database as if it were its own.
		fmt.Fprintln(h, "converted")
	}
	for _, name := range slices.Sorted(maps.Keys(c.mapped)) {
		l := c.mapped[name]
		fmt.Fprintf(h, "%q %q %d\n", name, l.table, l.oid)
		if l.foreignRows == foreignDelete {
			fmt.Fprintln(h, "\tno foreign rows")
		}
		if l.existing != nil {
			// The mapping counts and not the catalog: altering the table sends no snapshots.
			m := l.existing.mapping
			fmt.Fprintf(h, "\texisting %q %q %t\n", m.Key, m.Routing, l.keeps)
			for _, x := range m.Columns {
				fmt.Fprintf(h, "\t%q %q\n", x.Name, x.From)
			}
			continue
		}
		if l.keeps {
			fmt.Fprintln(h, "\tkeeps rows")
		}
		columns := slices.SortedFunc(slices.Values(l.columns), func(a, b layoutColumn) int { return cmp.Compare(a.name, b.name) })
		for _, x := range columns {
			fmt.Fprintf(h, "\t%q %s%s %d %q\n", x.name, x.typ.name, x.modifier, x.source, x.path)
		}
	}
	return h.Sum(nil)
}

// checkContent fails with a *datapump.OutdatedError if the rows of a partition, which is
// locked, are not those that the present settings lead to.
func (s *session) checkContent(p space.PartitionID, m *mark, offered space.History) error {
	var stored []byte
	err := s.tx.QueryRow(s.ctx, s.sql.contentRead, int16(p)).Scan(&stored)
	var right bool
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		if right, err = s.startsRight(p, m); right && err == nil {
			return s.putContent(p)
		}
	case err == nil:
		if right = bytes.Equal(stored, s.digest); !right && len(stored) > 0 && s.w.adoptsSettings() {
			return s.adoptSettings(p)
		}
	}
	if err == nil && !right {
		err = &datapump.OutdatedError{Partition: p, Offered: offered}
	}
	return err
}

// adoptsSettings reports whether the writer goes on under new settings without a resync. That would overwrite what the
// database has computed in a reader's tables.
func (w *Writer) adoptsSettings() bool { return w.cfg.Ordered && w.cfg.Where != nil }

// adoptSettings records that a partition is written under the present settings from now on.
func (s *session) adoptSettings(p space.PartitionID) error {
	rows, err := s.spaceRows([]int16{int16(p)})
	for i := 0; err == nil && i < len(rows); i++ {
		if l := s.mapped[rows[i].name]; l == nil {
			_, err = s.tx.Exec(s.ctx, s.sql.spaceDrop, int16(p), int32(rows[i].id))
		} else {
			_, err = s.tx.Exec(s.ctx, s.sql.spacePut, int16(p), int32(rows[i].id), rows[i].name, l.table.String(), rows[i].definition)
		}
	}
	if err == nil {
		err = s.putContent(p)
	}
	if err != nil {
		return err
	}
	return s.forgetFormer(s.ctx, s.tx)
}

// noteRecreated has all partitions resynced even so, if a table has been dropped and created again.
func (w *Writer) noteRecreated(ctx context.Context, tx pgx.Tx, c *catalog) (err error) {
	if w.adoptsSettings() {
		_, err = tx.Exec(ctx, c.sql.ordered.recreated, c.oids())
	}
	return err
}

// startsRight reports whether a partition of which nothing was recorded can go on as it
// is: one that an earlier version has written if its spaces rest where they should, a
// new one if the mapped tables have no rows of it and no foreign rows. A replay of old changes
// would overwrite and delete a foreign row whose key once had an entry.
func (s *session) startsRight(p space.PartitionID, m *mark) (bool, error) {
	if !m.history.IsZero() {
		rows, err := s.spaceRows([]int16{int16(p)})
		return !slices.ContainsFunc(rows, func(r spaceRow) bool { return r.relation != s.layout(r.name).table.String() }), err
	}
	if s.w.adoptsSettings() {
		return true, nil // it gets no change from before its reader
	}
	for _, l := range s.mapped {
		var left bool
		where := "true"
		if l.existing == nil {
			where = fmt.Sprintf("t.%s = %d OR %s", quote(l.columnOf(fromPartition).name), p, l.unstamped())
		}
		if err := s.tx.QueryRow(s.ctx, fmt.Sprintf("SELECT EXISTS (SELECT FROM %s t WHERE %s)", l.table.quoted(), where)).Scan(&left); err != nil || left {
			return false, err
		}
	}
	return true, nil
}

// putContent records that the rows of a partition are those of the present settings.
func (s *session) putContent(p space.PartitionID) error {
	_, err := s.tx.Exec(s.ctx, s.sql.contentPut, int16(p), s.digest)
	return err
}

// tellOutdated logs, once for all partitions, that they are about to be replaced.
func (w *Writer) tellOutdated(ctx context.Context, tx pgx.Tx, c *catalog) error {
	var n int
	err := tx.QueryRow(ctx, c.sql.contentOther, c.digest).Scan(&n)
	if err == nil && n > 0 && !w.adoptsSettings() {
		w.log.Warn("postgres: the sink's spaces, filter, mappings or tables have changed since its rows were written: its partitions are resynced from snapshots",
			"sink", w.cfg.Name, "partitions", n)
	}
	return err
}

// claimMapped makes the mapped tables those of the sink. Each belongs to one space of one
// sink, which takes every stamped row in it for its own; the record also tells where to
// clear up once a space rests elsewhere.
func (w *Writer) claimMapped(ctx context.Context, tx pgx.Tx, c *catalog) error {
	spaces, claims := map[uint32]string{}, &pgx.Batch{}
	for _, name := range slices.Sorted(maps.Keys(c.mapped)) {
		l := c.mapped[name]
		if other, twice := spaces[l.oid]; twice {
			return &SchemaError{
				Table: l.table.String(), Problem: fmt.Sprintf("the spaces %q and %q are both mapped to it, under two names", other, name),
				Hint: "give each space a table of its own",
			}
		}
		spaces[l.oid] = name
		partitionColumn := "" // without one, the table keeps its rows when it is no longer mapped
		if l.existing == nil && !l.keeps {
			partitionColumn = l.columnOf(fromPartition).name
		}
		claims.Queue(c.sql.mappedPut, l.oid, name, partitionColumn)
	}
	if claims.Len() > 0 {
		if err := c.checkOwners(ctx, tx); err != nil {
			return err
		}
		if err := tx.SendBatch(ctx, claims).Close(); err != nil {
			return err
		}
	}
	return c.forgetFormer(ctx, tx)
}

// checkOwners refuses a table that belongs to another sink, of this writer's schema or of
// another's. All who claim tables take turns: see schemaLock.
func (c *catalog) checkOwners(ctx context.Context, tx pgx.Tx) error {
	if err := c.ownerIn(ctx, tx, &c.sql); err != nil {
		return err
	}
	rows, err := tx.Query(ctx, pgtable.OtherSinkSchemasQuery, c.sql.schema)
	if err != nil {
		return err
	}
	schemas, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return err
	}
	for _, schema := range schemas {
		const nobody = -1 // sinks are counted from 1, and all of another schema are others
		sql := newStatements(schema, nobody)
		if err := c.ownerIn(ctx, tx, &sql); err != nil {
			return err
		}
	}
	return nil
}

// ownerIn refuses a table that belongs to another sink of one schema.
func (c *catalog) ownerIn(ctx context.Context, tx pgx.Tx, sql *statements) error {
	var sink, name string
	var oid uint32
	err := tx.QueryRow(ctx, sql.mappedOwner, c.oids()).Scan(&sink, &name, &oid)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	if err != nil {
		return err
	}
	layouts := c.layouts()
	l := layouts[slices.IndexFunc(layouts, func(l *layout) bool { return l.oid == oid })]
	return &SchemaError{
		Table: l.table.String(), Problem: fmt.Sprintf("it belongs to the sink %q of schema %s, which keeps space %q there", sink, sql.schema, name),
		Hint: fmt.Sprintf("map another table; if that sink is gone for good, run: DELETE FROM %s.mapped WHERE relation = %d", sql.schema, l.oid),
	}
}

// forgetFormer gives up the tables that no space of the sink is mapped to any longer,
// once no partition has rows there. The lock lets the last of several transactions that
// replace partitions see what the others have done.
func (c *catalog) forgetFormer(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, c.sql.mappedLock, c.oids()); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, c.sql.mappedDrop, c.oids(), c.digest)
	return err
}

// oids returns the mapped tables.
func (c *catalog) oids() []uint32 {
	oids := make([]uint32, 0, len(c.mapped))
	for _, l := range c.mapped {
		oids = append(oids, l.oid)
	}
	return oids
}

// formerTable is a table that no space of the sink is mapped to any longer.
type formerTable struct {
	OID             uint32
	Name            string // quoted for SQL
	PartitionColumn string
	HasVersion      bool // it has versionColumn
}

// clearFormer removes the sink's rows of a partition from former tables; inUse is the result
// of tablesInUse. The name of a version column of the user's choice is not on record, so such
// a table keeps its rows: they cannot be told from foreign ones.
func (s *session) clearFormer(p space.PartitionID, inUse map[uint32]bool) error {
	rows, err := s.tx.Query(s.ctx, s.sql.mappedFormer, s.oids(), versionColumn)
	if err != nil {
		return err
	}
	tables, err := pgx.CollectRows(rows, pgx.RowToStructByPos[formerTable])
	if err != nil {
		return err
	}
	for _, t := range tables {
		if !inUse[t.OID] {
			continue
		}
		if !t.HasVersion {
			s.w.log.Warn("postgres: a table that is no longer mapped keeps its rows, because it has no column "+versionColumn,
				"sink", s.w.cfg.Name, "table", t.Name, "partition", p)
			continue
		}
		column := quote(t.PartitionColumn)
		sql := fmt.Sprintf("DELETE FROM %s WHERE %s = $1 AND %s", t.Name, column, stampCondition(column, versionColumn))
		if _, err := s.tx.Exec(s.ctx, sql, int16(p)); err != nil {
			return err
		}
	}
	return nil
}
