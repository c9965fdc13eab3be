package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// enforceNote explains the setting in a plan.
const enforceNote = "With enforce, the grid refuses a write that a column cannot hold, by its length, range or NOT NULL."

// knownLimits are the limits of a table as of one version of its columns.
type knownLimits struct {
	table   string // quoted for SQL
	version string
	limits  space.Limits
}

var _ source.Limiter = (*database)(nil)

// Limits implements source.Limiter.
func (db *database) Limits(ctx context.Context, table int) (space.Limits, error) {
	c := &db.config.Tables[table]
	if !c.enforces() {
		return space.Limits{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	// The version is read first, so a change in between only causes one more reading.
	var next knownLimits
	if cached, ok := db.limits.Load(table); ok {
		known := cached.(knownLimits)
		if err := db.pool.QueryRow(ctx, pgtable.ColumnsDigestQuery, known.table).Scan(&next.version); err != nil {
			return space.Limits{}, fmt.Errorf("read the catalog for table %s: %w", c.Table, err)
		}
		if next.version == known.version {
			return known.limits, nil
		}
	}
	described, err := pgtable.Describe(ctx, db.pool, c.Table)
	if err != nil {
		return space.Limits{}, err
	}
	if next.limits, err = c.limitsOf(described); err != nil {
		return space.Limits{}, err
	}
	next.table = described.SQL()
	db.limits.Store(table, next)
	return next.limits, nil
}

// limitsOf returns the limits of the mapped columns that a table has now, or none unless it enforces them. Key must be
// filled in.
func (t *tableConfig) limitsOf(described *pgtable.Table) (space.Limits, error) {
	if !t.enforces() {
		return space.Limits{}, nil
	}
	var list []space.Limit
	for i := range described.Columns {
		column := &described.Columns[i]
		listed := slices.ContainsFunc(t.Columns, func(c columnConfig) bool { return c.Name == column.Name })
		if (listed || len(t.Columns) == 0 && column.Type.Supported()) && !t.omits(column.Name) {
			limit := column.Limit(slices.Contains(t.Key, column.Name))
			if t.Constraints && limit.Rules != 0 {
				limit.Rules |= private.Space.LimitNamed()
			}
			list = append(list, limit)
		}
	}
	limits, err := private.Space.NewLimitsAt(list, space.NewestLevel)
	if err != nil {
		return limits, fmt.Errorf("%s: %w", described, err)
	}
	return limits, nil
}
