package sinkkinds

import (
	"context"
	"os"

	"github.com/spacegrid/spacegrid/internal/source"
	pgreader "github.com/spacegrid/spacegrid/reader/postgres"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// Readers returns the kinds of readers that every member program knows.
func Readers() map[string]source.Kind {
	return map[string]source.Kind{Postgres: pgreader.Kind(loadDSN)}
}

// PlanReader returns the settings of a reader for tables of a PostgreSQL database, as YAML. from
// says where the connection string is: env:NAME or file:path.
func PlanReader(ctx context.Context, from string, tables []string, owner source.Owner) (string, error) {
	dsn, err := loadDSN(from)
	if err != nil {
		return "", err
	}
	return pgreader.Plan(ctx, dsn, from, tables, owner)
}

func loadDSN(from string) (string, error) {
	dsn, err := postgres.LoadDSN(from, os.LookupEnv)
	return string(dsn), err
}
