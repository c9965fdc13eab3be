package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/unittables"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

const (
	patience = time.Minute
	pollTime = 20 * time.Millisecond
)

var sqlBlock = regexp.MustCompile("(?s)```sql\n(.*?)```")

// The page's story, with its SQL as the second writer: the additions of both sides add up, SQL wins the last item, and
// the one buyer who loses it gets an apology and no charge.
func TestBothSidesSell(t *testing.T) {
	page, err := os.ReadFile("../../orm.md")
	must(t, err)
	blocks := sqlBlock.FindAllStringSubmatch(string(page), -1)
	if len(blocks) != 2 {
		t.Fatalf("the page has %d blocks of SQL, want the schema and the shop's sale", len(blocks))
	}
	schema, shopSells := blocks[0][1], blocks[1][1]

	ctx, server := t.Context(), postgrestest.Start(t, "wal_level = logical", "fsync = off")
	defer server.Close()
	t.Setenv("DATABASE_URL", server.DSN("postgres"))
	conn, err := server.Connect(ctx, "postgres")
	must(t, err)
	defer conn.Close(ctx)
	sql := func(statements string) {
		t.Helper()
		_, err := conn.Exec(ctx, statements)
		must(t, err)
	}
	sql(schema)

	g, err := grid.Open(ctx, grid.Config{Partitions: 4, Sinks: sinkkinds.All(""), Readers: sinkkinds.Readers()})
	must(t, err)
	defer g.Close()
	unittables.NewKeeper(g, unittables.Config{Database: sinkkinds.Database("env:DATABASE_URL"), Kind: sinkkinds.Postgres, From: "env:DATABASE_URL"})
	var charged, told recipients
	must(t, newUnit(services{charge: charged.add, apologize: told.add}).Deploy(ctx, g))

	buyAs := func(email string, want error) {
		t.Helper()
		if _, err := buy.Call(ctx, g, purchase{Item: 1, Email: email}); !errors.Is(err, want) {
			t.Fatalf("%s gets %v, want %v", email, err, want)
		}
	}
	expect := func(want string) {
		t.Helper()
		must(t, g.FlushSink(ctx, unitName))
		must(t, g.WaitReader(ctx, unitName))
		var tables string
		must(t, conn.QueryRow(ctx, `SELECT format('%s of %s: %s', allocated, in_stock, (SELECT string_agg(email, ' ' ORDER BY email) FROM orders))
			FROM stock`).Scan(&tables))
		await(t, want, func() string { return fmt.Sprintf("%s; charged %v; told %v", tables, &charged, &told) })
	}

	must(t, g.AlterSink(ctx, unitName, grid.SinkAlteration{Paused: new(true)}))
	await(t, "paused", func() string { return sinkState(t, g) }) // the member follows after AlterSink has returned
	buyAs("ann", nil)
	buyAs("bob", nil)
	buyAs("cat", nil)
	buyAs("dan", grid.ErrCheck)
	sql(shopSells)
	must(t, g.AlterSink(ctx, unitName, grid.SinkAlteration{Paused: new(false)}))
	expect("3 of 3: ann bob eve@example.com; charged ann bob; told cat")
	if _, err := conn.Exec(ctx, shopSells); err == nil {
		t.Fatal("SQL has sold beyond the bound")
	}

	sql(`UPDATE stock SET in_stock = in_stock + 1`)
	must(t, g.WaitReader(ctx, unitName))
	buyAs("dan", nil)
	buyAs("cat", grid.ErrCheck)
	expect("4 of 4: ann bob dan eve@example.com; charged ann bob dan; told cat")
}

// await polls until current returns want.
func await(t *testing.T, want string, current func() string) {
	t.Helper()
	poll := time.NewTicker(pollTime)
	defer poll.Stop()
	for deadline := time.Now().Add(patience); ; <-poll.C {
		if got := current(); got == want {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

// sinkState returns the state of the unit's sink, or "" while the member does not feed it.
func sinkState(t *testing.T, g *grid.Grid) string {
	t.Helper()
	text, err := g.Inspect(t.Context(), g.Members()[0].ID, "sinks")
	var all []grid.SinkStatus
	must(t, errors.Join(err, json.Unmarshal(text, &all)))
	for i := range all {
		if all[i].Sink == unitName {
			return all[i].State
		}
	}
	return ""
}

// recipients records the address of each call to a service, by its idempotency key.
type recipients struct{ byKey sync.Map }

func (r *recipients) add(_ context.Context, key, email string) error {
	r.byKey.Store(key, email)
	return nil
}

func (r *recipients) String() string {
	var all []string
	for _, email := range r.byKey.Range {
		all = append(all, email.(string))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
