package sinkkinds

import (
	"context"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
)

// Database is the PostgreSQL database of the tables of units. Its value says where the connection string is: env:NAME or file:path.
type Database string

// Describe implements unittables.Database.
func (d Database) Describe(ctx context.Context, names []string) (map[string]tablefit.Table, error) {
	dsn, err := LoadDSN(string(d))
	if err != nil {
		return nil, err
	}
	tables, err := pgtable.DescribeForStructs(ctx, dsn, names)
	if err != nil {
		return nil, err
	}
	byName := map[string]tablefit.Table{}
	for i := range tables {
		byName[tables[i].Name] = tables[i].Table
	}
	return byName, nil
}

// Followable implements unittables.Database. One plan usually follows all tables. If it does not, each of the others is planned by
// itself, because a table that the role cannot publish keeps a plan from following any.
func (d Database) Followable(ctx context.Context, names []string) ([]string, error) {
	described, err := d.Describe(ctx, names)
	if err != nil {
		return nil, err
	}
	// Adding the reader reports what is wrong with a table.
	names = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool { return described[name].Problem != "" })
	if len(names) == 0 {
		return nil, nil
	}
	followable, _ := d.followedInPlan(ctx, names) // the plans of single tables tell which one fails
	for _, name := range names {
		if slices.Contains(followable, name) {
			continue
		}
		alone, err := d.followedInPlan(ctx, []string{name})
		if err != nil {
			return nil, fmt.Errorf("find out whether table %s can be followed: %w", name, err)
		}
		followable = append(followable, alone...)
	}
	return followable, nil
}

// followedInPlan returns those of some tables of the grid that their plan follows.
func (d Database) followedInPlan(ctx context.Context, names []string) (followed []string, _ error) {
	plan, err := PlanReader(ctx, string(d), names, source.OwnerGrid)
	if err != nil {
		return nil, err
	}
	tables, err := Readers()[Postgres].Tables(plan)
	for i := range tables {
		if tables[i].Follow {
			followed = append(followed, tables[i].Name)
		}
	}
	return followed, err
}
