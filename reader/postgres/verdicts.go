package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// The verdicts of sink $1 are rows of its table stage, under the partition -2.
const (
	verdictRows         = `FROM spacegrid.stage WHERE ` + ofSink + ` AND partition = -2 AND build = 0 AND space = 0`
	verdictsQuery       = `SELECT key, entry ` + verdictRows + ` AND key > $2 ORDER BY key LIMIT $3`
	forgetVerdictsQuery = `DELETE ` + verdictRows + ` AND key = ANY ($2)`
)

var _ source.VerdictKeeper = (*database)(nil)

// Verdicts implements source.VerdictKeeper. A malformed record has no jobs, which then wait for an operator.
func (db *database) Verdicts(ctx context.Context, after []byte, limit int) ([]source.Verdict, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	all, err := queryAll(ctx, db, func(row pgx.CollectableRow) (source.Verdict, error) {
		var token, record []byte
		err := row.Scan(&token, &record)
		v, ok := source.DecodeVerdict(record)
		if !ok {
			v = source.Verdict{}
		}
		v.Token = token
		return v, err
	}, verdictsQuery, db.name, append([]byte{}, after...), limit)
	if err != nil && sqlState(err) != undefinedTable {
		return nil, fmt.Errorf("read the verdicts of the sink: %w", err)
	}
	return all, nil
}

// ForgetVerdicts implements source.VerdictKeeper.
func (db *database) ForgetVerdicts(ctx context.Context, tokens [][]byte) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if _, err := db.pool.Exec(ctx, forgetVerdictsQuery, db.name, tokens); err != nil {
		return fmt.Errorf("remove verdicts of the sink: %w", err)
	}
	return nil
}
