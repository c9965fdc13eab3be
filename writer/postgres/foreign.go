package postgres

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A mapped table may hold foreign rows, which the sink did not write. Two checks keep them
// from being deleted. Both use only what every release has stored, so they need no migration:
//
//   - Every DELETE is limited to stamped rows: those with a partition and a version that an
//     entry can have. Rows that got these columns from a default, or as NULL, are unstamped.
//   - A stamp counts only in a partition where the table space says that the sink uses the
//     table. Stamped rows elsewhere come from another sink, so Fence refuses the partition.

// The values of Mapping.ForeignRows.
const (
	foreignWarn   = "warn"
	foreignKeep   = "keep"
	foreignDelete = "delete"
)

// firstEntryVersion is the lowest version that an entry can have: the first change of a
// partition defines a space.
const firstEntryVersion = 2

// stampCondition returns the SQL condition for a stamped row, given the names of the two
// columns. It is NULL if one of them is.
func stampCondition(partition, version string) string {
	return fmt.Sprintf("%s >= 0 AND %s >= %d", partition, version, firstEntryVersion)
}

// stamped returns the SQL condition for a stamped row of a mapped table, whose alias is t.
func (l *layout) stamped() string {
	return stampCondition("t."+quote(l.columnOf(fromPartition).name), "t."+quote(l.columnOf(fromVersion).name))
}

// unstamped returns the SQL condition for all other rows.
func (l *layout) unstamped() string { return "(" + l.stamped() + ") IS NOT TRUE" }

// tablesInUse returns the OIDs of the mapped tables, present or former, in which the sink
// keeps a space of a partition. Names are resolved now, because a restored dump has other OIDs.
func (s *session) tablesInUse(p space.PartitionID) (map[uint32]bool, error) {
	rows, err := s.spaceRows([]int16{int16(p)})
	if err != nil {
		return nil, err
	}
	inUse := map[uint32]bool{}
	for _, r := range rows {
		l := s.layout(r.name)
		oid := l.oid
		if r.relation != l.table.String() {
			err := s.tx.QueryRow(s.ctx, "SELECT coalesce(to_regclass($1)::oid, 0)", parseTable(r.relation).quoted()).Scan(&oid)
			if err != nil {
				return nil, err
			}
		}
		inUse[oid] = true
	}
	return inUse, nil
}

// checkStamps fails with a *SchemaError if a mapped table has stamped rows of a partition
// that the sink cannot have written. A snapshot would delete them. The pump fences before
// every snapshot except one that an operator has asked for.
func (s *session) checkStamps(p space.PartitionID) error {
	if len(s.mapped) == 0 {
		return nil
	}
	inUse, err := s.tablesInUse(p)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(s.mapped)) {
		l := s.mapped[name]
		if inUse[l.oid] || l.foreignRows == foreignDelete || l.existing != nil || l.keeps {
			continue
		}
		var found bool
		sql := fmt.Sprintf("SELECT EXISTS (SELECT FROM %s t WHERE t.%s = $1 AND %s)", l.table.quoted(), quote(l.columnOf(fromPartition).name), l.stamped())
		if err := s.tx.QueryRow(s.ctx, sql, int16(p)).Scan(&found); err != nil {
			return err
		}
		if found {
			return s.stampedByOthers(name, l)
		}
	}
	return nil
}

// stampedByOthers returns the error of checkStamps. It counts the rows of all partitions,
// since the whole sink waits.
func (s *session) stampedByOthers(name string, l *layout) error {
	var ours string // the partitions that have rows of the sink, as a list for SQL
	if err := s.tx.QueryRow(s.ctx, s.sql.partitionsIn, l.table.String()).Scan(&ours); err != nil {
		return err
	}
	where := "true"
	if ours != "" {
		where = fmt.Sprintf("%s OR t.%s NOT IN (%s)", l.unstamped(), quote(l.columnOf(fromPartition).name), ours)
	}
	var n int64
	if err := s.tx.QueryRow(s.ctx, l.count(where)).Scan(&n); err != nil {
		return err
	}
	return &SchemaError{
		Table: l.table.String(),
		Problem: fmt.Sprintf("it has %s that this sink did not write, with values in %s and %s as another sink would leave them; nothing is deleted, and the sink waits",
			rowsText(n), l.columnOf(fromPartition).name, l.columnOf(fromVersion).name),
		Hint: fmt.Sprintf("to keep the rows, load them into the grid: %s ; then spacegrid pump resync %s --yes starts the sink, and deletes such rows that have no entry",
			l.loadCommand(name, where), s.w.cfg.Name),
	}
}

// count returns a query for the number of rows t that meet a condition.
func (l *layout) count(where string) string {
	return "SELECT count(*) FROM " + l.table.quoted() + " t WHERE " + where
}

func rowsText(n int64) string {
	if n == 1 {
		return "1 row"
	}
	return fmt.Sprintf("%d rows", n)
}

// deleteForeign deletes the unstamped rows of a table whose keys belong to the partition and
// are not in its snapshot. The partition is computed from the key: the row's own column says
// nothing, and a row whose entry is in another partition must stay until that overwrites it.
// If the number of partitions is unknown, every key counts as one of this partition.
func (r *resync) deleteForeign(s *session, l *layout, id space.ID) error {
	rows, err := s.tx.Query(s.ctx, fmt.Sprintf("SELECT %s FROM %s t WHERE %s AND %s", l.keyBytes(), l.table.quoted(), l.unstamped(), l.unstaged(&s.sql)),
		int16(r.to.Partition), r.build, int32(id))
	if err != nil {
		return err
	}
	partitions, def := cmp.Or(r.w.cfg.Partitions, s.grid), r.defs[id]
	var key []byte
	var keys [][]byte
	_, err = pgx.ForEachRow(rows, []any{&key}, func() error {
		if partitions == 0 || def.PartitionOf(key, partitions) == r.to.Partition {
			keys = append(keys, slices.Clone(key))
		}
		return nil
	})
	if err != nil || len(keys) == 0 {
		return err
	}
	tag, err := s.tx.Exec(s.ctx, fmt.Sprintf("DELETE FROM %s t USING unnest($1::bytea[]) AS x(key) WHERE %s AND coalesce(%s, '') = coalesce(x.key, '')",
		l.table.quoted(), l.unstamped(), l.keyBytes()), keys)
	if err == nil {
		r.w.log.Info("postgres: deleting rows that the sink did not write, as foreign_rows says", "sink", r.w.cfg.Name,
			"table", l.table.String(), "partition", r.to.Partition, "rows", tag.RowsAffected())
	}
	return err
}

// otherHistoryError adds to a *datapump.ForeignError what a resync would replace. Its text is
// the same for all partitions, so that a status shows it once.
type otherHistoryError struct {
	sink     string
	rows     int64 // outside existing tables
	existing bool  // the sink has such tables
	ofReader bool
	cause    *datapump.ForeignError
}

func (e *otherHistoryError) Error() string {
	if e.ofReader {
		return fmt.Sprintf("postgres: the tables were last written by another grid, or by this one before it lost changes; nothing is written yet "+
			"(the reader takes them over when it loads them; if this lasts, see spacegrid reader status %s)", e.sink)
	}
	if e.existing && e.rows == 0 {
		return fmt.Sprintf("postgres: the tables were written from another history: by another grid, or by this one before it lost changes; nothing is written "+
			"(load the rows into the grid: spacegrid import SPACE --from env:DSN --table TABLE ; then let this grid take over: spacegrid pump resync %s --yes)", e.sink)
	}
	return fmt.Sprintf("postgres: the sink holds %s from another history: another grid wrote them, or this one before it lost changes; nothing is deleted "+
		"(to keep them, load them into the grid: spacegrid sink load %s --config @FILE ; then resync the sink to replace them by what the grid has: spacegrid pump resync %[2]s --yes)",
		rowsText(e.rows), e.sink)
}

func (e *otherHistoryError) Unwrap() error { return e.cause }

// otherHistory returns the error for a partition that the sink holds in another history than
// that of f. The row count is left out if the pump replaces the partition by itself.
func (s *session) otherHistory(f *datapump.Fence, m *mark) error {
	cause := &datapump.ForeignError{Partition: f.Partition, Stored: m.position(), Offered: f.History}
	if m.history.IsZero() || m.history == f.Origin.History && m.seq <= f.Origin.Seq {
		return cause
	}
	rows, err := s.w.census.heldRows(s)
	if err != nil {
		return cause // which is what matters; the count may time out
	}
	existing := slices.ContainsFunc(s.w.cfg.Mappings, func(m Mapping) bool { return m.Existing })
	return &otherHistoryError{sink: s.w.cfg.Name, rows: rows, existing: existing, ofReader: s.w.cfg.Where != nil, cause: cause}
}
