package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// sequenceLimitExceeded is the SQLSTATE of a sequence that has reached its maximum.
const sequenceLimitExceeded = "2200H"

// drawQuery draws $2 values from the sequence $1. Its commit waits for the log, or a crash of the server
// could take the sequence back to values that the grid has used.
const drawQuery = `
SELECT ARRAY(SELECT nextval($1::text::regclass) FROM generate_series(1, $2::int)),
	CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'local', true) END`

// rowsQuery returns, in order, those of the ids $1 that the key %[2]s of the table %[1]s has.
const rowsQuery = `SELECT ARRAY(SELECT t.%[2]s::bigint FROM %[1]s t WHERE t.%[2]s = ANY ($1::bigint[]) ORDER BY 1)`

// sequence is the sequence of a table's key.
type sequence struct {
	name   string // quoted for SQL, like role
	column string
	usable bool
	role   string

	start, step int64
	max         int64 // that the key can hold too
	cycles      bool
	last        *int64 // nil before the first value, and unless the role may read it
	readable    bool
	numeric     bool // its column can be compared with its values, and leads the key, so an index finds them
}

var _ source.Sequencer = (*database)(nil)

// NextIDs implements source.Sequencer.
func (db *database) NextIDs(ctx context.Context, table, n int) ([]int64, error) {
	c := &db.config.Tables[table]
	s, err := db.usableSequence(ctx, c)
	if err != nil {
		return nil, err
	}
	var ids, taken []int64
	err = db.pool.QueryRow(ctx, drawQuery, s.name, n).Scan(&ids, nil)
	if err == nil && s.numeric {
		err = db.pool.QueryRow(ctx, fmt.Sprintf(rowsQuery, c.quoted, quote(s.column)), ids).Scan(&taken)
	}
	switch {
	case sqlState(err) == sequenceLimitExceeded:
		return nil, fmt.Errorf("%w: sequence %s has reached its end; widen it and the key of %s", source.ErrNoIDs, s.name, c.Table)
	case err != nil:
		return nil, fmt.Errorf("draw ids for %s: %w", c.Table, err)
	case len(taken) >= len(ids):
		return nil, fmt.Errorf("%w: sequence %s is behind the rows of %s; run: SELECT setval('%s', max(%s)::bigint) FROM %s;",
			source.ErrNoIDs, s.name, c.Table, strings.ReplaceAll(s.name, "'", "''"), quote(s.column), c.quoted)
	}
	return slices.DeleteFunc(ids, func(id int64) bool { _, found := slices.BinarySearch(taken, id); return found }), nil
}

// usableSequence is sequenceOf for a sequence that the role must be able to use.
func (db *database) usableSequence(ctx context.Context, c *tableConfig) (*sequence, error) {
	s, err := db.sequenceOf(ctx, c, c.Key)
	if err == nil && !s.usable {
		err = fmt.Errorf("%w: the reader's role may not use the sequence of %s; run: %s", source.ErrNoIDs, c.Table, s.grant())
	}
	return s, err
}

// sequenceOf returns the sequence of the first key column that has one. It fails with source.ErrNoIDs if none has.
func (db *database) sequenceOf(ctx context.Context, c *tableConfig, key []string) (*sequence, error) {
	for i, column := range key {
		s := &sequence{column: column}
		switch err := db.pool.QueryRow(ctx, pgtable.SequenceQuery, c.quoted, column).Scan(
			&s.name, &s.usable, &s.role, &s.start, &s.step, &s.cycles, &s.max, &s.last, &s.readable, &s.numeric); {
		case err == nil:
			s.numeric = s.numeric && i == 0
			return s, nil
		case !errors.Is(err, pgx.ErrNoRows):
			return nil, fmt.Errorf("find the sequence of %s: %w", c.Table, err)
		}
	}
	return nil, &source.NoSequenceError{Table: c.Table}
}

func (s *sequence) grant() string {
	return fmt.Sprintf("GRANT USAGE ON SEQUENCE %s TO %s;", s.name, s.role)
}

// ownedNotes returns what a plan says about the tables that the grid owns: the rights that drawing ids needs, and
// what enforce does.
func (db *database) ownedNotes(ctx context.Context, tables []*table) (notes []string) {
	if db.config.follows() {
		return nil
	}
	for _, t := range tables {
		if s, err := db.sequenceOf(ctx, &tableConfig{Table: t.Table, quoted: t.codec.Table.SQL()}, t.keyColumns()); err == nil { // it is only advice
			notes = append(notes, "  "+s.grant()+" -- for writes without a key")
		}
	}
	return append(notes, enforceNote)
}
