package sinkkinds

import (
	"context"

	"github.com/spacegrid/spacegrid/internal/connect/pgschema"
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
	tables, err := pgschema.Describe(ctx, dsn, names)
	if err != nil {
		return nil, err
	}
	byName := map[string]tablefit.Table{}
	for i := range tables {
		byName[tables[i].Name] = tables[i].Table
	}
	return byName, nil
}

// Followable implements unittables.Database. It plans each table by itself, because two may have the same default space.
func (d Database) Followable(ctx context.Context, names []string) (followable []string, _ error) {
	for _, name := range names {
		plan, err := PlanReader(ctx, string(d), []string{name}, source.OwnerGrid)
		if err != nil {
			if _, err := d.Describe(ctx, nil); err != nil {
				return nil, err
			}
			continue // the database answers, so adding the reader reports what is wrong with the table
		}
		tables, err := Readers()[Postgres].Tables(plan)
		if err != nil {
			return nil, err
		}
		if tables[0].Follow {
			followable = append(followable, name)
		}
	}
	return followable, nil
}
