package postgres

import (
	"context"
	"fmt"
	"math"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

const (
	// defaultIDReserve leaves more than 100,000 ids at the point where the grid fills the reserve again.
	defaultIDReserve = 120_000
	// maxIDReserve limits id_reserve. Drawing that many takes the database about a minute.
	maxIDReserve = 10_000_000
)

// takenQuery asks whether the table %[1]s has the key %[2]s = $1, and whether it has one in the ranges from $2 to $3.
const takenQuery = `
SELECT EXISTS (SELECT FROM %[1]s t WHERE t.%[2]s = $1::bigint),
	EXISTS (SELECT FROM unnest($2::bigint[], $3::bigint[]) r(low, high),
		LATERAL (SELECT FROM %[1]s t WHERE t.%[2]s BETWEEN r.low AND r.high ORDER BY t.%[2]s LIMIT 1) found)`

// lastValuesQuery returns the last value of each sequence named in $1: $2 if it has none, and $3 if it cannot be read.
const lastValuesQuery = `
SELECT CASE WHEN has_sequence_privilege(to_regclass(name), 'USAGE, SELECT') THEN coalesce(pg_sequence_last_value(to_regclass(name)), $2) ELSE $3 END
FROM unnest($1::text[]) WITH ORDINALITY AS sequences(name, at) ORDER BY at`

var (
	_ source.Reserver       = (*database)(nil)
	_ source.SequencePoller = (*database)(nil)
)

// IDReserve implements source.Reserver.
func (db *database) IDReserve(table int) (size int, set bool) {
	if c := &db.config.Tables[table]; c.IDReserve != nil {
		return *c.IDReserve, true
	}
	return defaultIDReserve, false
}

func (t *tableConfig) validateIDReserve(p *problems) {
	if t.IDReserve != nil && (t.followed() || *t.IDReserve < 0 || *t.IDReserve > maxIDReserve) {
		p.addf("table %s: id_reserve is a number from 0 to %d, and needs a table that the grid writes", t.Table, maxIDReserve)
	}
}

// Sequence implements source.Reserver.
func (db *database) Sequence(ctx context.Context, table int, reserved []source.IDRange) (source.Sequence, error) {
	c := &db.config.Tables[table]
	s, err := db.usableSequence(ctx, c)
	if err != nil {
		return source.Sequence{}, err
	}
	state := source.Sequence{Name: s.name, Step: s.step, Started: s.last != nil, Last: s.start}
	if state.Started {
		state.Last = *s.last
	}
	if s.readable && s.step > 0 && !s.cycles && state.Last < s.max {
		state.Left = int64(min((uint64(s.max)-uint64(state.Last))/uint64(s.step), math.MaxInt64))
	}
	if !s.numeric {
		return state, nil
	}
	var next *int64
	if state.Started && state.Left > 0 {
		next = new(state.Last + s.step)
	}
	lows, highs := make([]int64, len(reserved)), make([]int64, len(reserved))
	for i, x := range reserved {
		lows[i], highs[i] = x.First, x.Last
	}
	if err := db.pool.QueryRow(ctx, fmt.Sprintf(takenQuery, c.quoted, quote(s.column)), next, lows, highs).Scan(&state.Behind, &state.Taken); err != nil {
		return state, fmt.Errorf("compare %s with its sequence: %w", c.Table, err)
	}
	return state, nil
}

// LastValues implements source.SequencePoller.
func (db *database) LastValues(ctx context.Context, names []string) ([]int64, error) {
	return queryAll(ctx, db, pgx.RowTo[int64], lastValuesQuery, names, int64(math.MinInt64), int64(math.MaxInt64))
}
