package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// sequenceLimitExceeded is the SQLSTATE of a sequence that has reached its maximum.
const sequenceLimitExceeded = "2200H"

// sequenceQuery finds the sequence from which the column $2 of the table $1 takes its values: that of an
// identity, or the one in a default that is only a call of nextval, as for serial.
const sequenceQuery = `
SELECT format('%I.%I', nspname, s.relname), has_sequence_privilege(s.oid, 'USAGE, UPDATE'), quote_ident(current_user)
FROM pg_attribute a
LEFT JOIN pg_attrdef d ON adrelid = attrelid AND adnum = attnum
JOIN pg_class s ON s.relkind = 'S' AND s.oid = CASE
	WHEN attidentity <> '' THEN pg_get_serial_sequence(attrelid::regclass::text, attname)::regclass::oid
	ELSE (SELECT refobjid FROM pg_depend WHERE classid = 'pg_attrdef'::regclass AND objid = d.oid AND refclassid = 'pg_class'::regclass
		AND pg_get_expr(adbin, adrelid) = format('nextval(%L::regclass)', refobjid::regclass) LIMIT 1) END
JOIN pg_namespace n ON n.oid = s.relnamespace
WHERE attrelid = $1 AND attname = $2`

// drawQuery draws $2 values from the sequence $1. Its commit waits for the log, or a crash of the server
// could take the sequence back to values that the grid has used.
const drawQuery = `
SELECT ARRAY(SELECT nextval($1::text::regclass) FROM generate_series(1, $2::int)),
	CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'local', true) END`

// sequence is the sequence of a table's key.
type sequence struct {
	name   string // quoted for SQL, like role
	usable bool
	role   string
}

var _ source.Sequencer = (*database)(nil)

// NextIDs implements source.Sequencer.
func (db *database) NextIDs(ctx context.Context, table, n int) ([]int64, error) {
	c := &db.config.Tables[table]
	described, err := pgtable.Describe(ctx, db.pool, c.Table)
	if err != nil {
		return nil, err
	}
	s, err := db.sequenceOf(ctx, described, c.Key)
	if err != nil {
		return nil, err
	}
	if !s.usable {
		return nil, fmt.Errorf("%w: the reader's role may not use the sequence of %s; run: %s", source.ErrNoIDs, described, s.grant())
	}
	var ids []int64
	switch err := db.pool.QueryRow(ctx, drawQuery, s.name, n).Scan(&ids, nil); {
	case sqlState(err) == sequenceLimitExceeded:
		return nil, fmt.Errorf("%w: sequence %s has reached its end; widen it and the key of %s", source.ErrNoIDs, s.name, described)
	case err != nil:
		return nil, fmt.Errorf("draw ids for %s: %w", described, err)
	}
	return ids, nil
}

// sequenceOf fails with source.ErrNoIDs unless the key is one column with a sequence.
func (db *database) sequenceOf(ctx context.Context, t *pgtable.Table, key []string) (s sequence, err error) {
	if len(key) == 1 {
		err = db.pool.QueryRow(ctx, sequenceQuery, t.OID, key[0]).Scan(&s.name, &s.usable, &s.role)
	}
	switch {
	case len(key) != 1, errors.Is(err, pgx.ErrNoRows):
		return s, fmt.Errorf("%w: %s has no sequence for its key; give the entry a key", source.ErrNoIDs, t)
	case err != nil:
		return s, fmt.Errorf("find the sequence of %s: %w", t, err)
	}
	return s, nil
}

func (s sequence) grant() string {
	return fmt.Sprintf("GRANT USAGE ON SEQUENCE %s TO %s;", s.name, s.role)
}

// ownedNotes returns what a plan says about the tables that the grid owns: the rights that drawing ids needs, and
// what enforce does.
func (db *database) ownedNotes(ctx context.Context, tables []*table) (notes []string) {
	if db.config.follows() {
		return nil
	}
	for _, t := range tables {
		if s, err := db.sequenceOf(ctx, t.codec.Table, t.keyColumns()); err == nil { // it is only advice
			notes = append(notes, "  "+s.grant()+" -- for writes without a key")
		}
	}
	return append(notes, enforceNote)
}
