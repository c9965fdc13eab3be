package main

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/unittables"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// The other files of this package are what spacegrid new writes for ../testdata/schema.sql. Their structs fit those tables, read
// their rows, and write them back unchanged.
func TestStructsFitTheirTables(t *testing.T) {
	ctx, server := t.Context(), postgrestest.Start(t, "wal_level = logical", "fsync = off")
	defer server.Close()
	t.Setenv("DATABASE_URL", server.DSN("postgres"))
	conn, err := server.Connect(ctx, "postgres")
	must(t, err)
	defer conn.Close(ctx)
	schema, err := os.ReadFile("../testdata/schema.sql")
	must(t, err)
	_, err = conn.Exec(ctx, string(schema))
	must(t, err)
	g, err := grid.Open(ctx, grid.Config{Partitions: 4, Sinks: sinkkinds.All(""), Readers: sinkkinds.Readers()})
	must(t, err)
	defer g.Close()
	unittables.NewKeeper(g, unittables.Config{Database: sinkkinds.Database("env:DATABASE_URL"), Kind: sinkkinds.Postgres, From: "env:DATABASE_URL"})
	must(t, newUnit().Deploy(ctx, g))

	rows := func() (all string) {
		must(t, conn.QueryRow(ctx, `SELECT concat(c, f, s, x, p) FROM categories c, films f, "Shows" s, sales.seats x, payments p`).Scan(&all))
		return all
	}
	before := rows()
	must(t, errors.Join(
		rewrite[Category](ctx, g, "categories"), rewrite[Film](ctx, g, "films"), rewrite[Show](ctx, g, "Shows"),
		rewrite[SalesSeat](ctx, g, "seats"), rewrite[Payment](ctx, g, "payments"), g.FlushSink(ctx, unitName),
	))
	if after := rows(); after != before {
		t.Errorf("the rows were\n%s\nand are\n%s", before, after)
	}
}

// rewrite reads the one entry of a space, and writes it again.
func rewrite[T any](ctx context.Context, g *grid.Grid, name string) error {
	s, err := grid.OpenSpace[T](ctx, g, name)
	if err != nil {
		return err
	}
	row, err := s.ReadMatch(ctx, nil, grid.ReadOptions{})
	if err == nil {
		_, err = s.Write(ctx, row)
	}
	return err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
