package main

import (
	"context"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// unit status says that workers cannot take the calls for a hot key, and what to do, in text and in JSON.
func TestUnitStatusExplainsAHotKey(t *testing.T) {
	t.Parallel()
	g, err := grid.Open(t.Context(), grid.Config{Partitions: 4, Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	type item struct {
		ID   string `grid:"id,key"`
		Sold int    `grid:"sold"`
	}
	u := processingunit.NewWith("shop", processingunit.Config{MethodsOnWorkers: true})
	items := processingunit.Space[item](u, "items")
	sell := processingunit.Method[item, item]{Unit: "shop", Name: "sell"}
	sell.Handle(u, func(_ context.Context, tx *grid.Tx, i item) (item, error) {
		defer time.Sleep(time.Millisecond) // so that the runs overlap
		return items.In(tx).Change(i.ID, grid.Add("sold", 1), grid.OrCreate())
	})
	if err := u.Deploy(t.Context(), g); err != nil {
		t.Fatal(err)
	}
	status := func(args ...string) string {
		var out strings.Builder
		if code := run(t.Context(), append([]string{"--addr", g.Node().Addr(), "unit", "status", "shop"}, args...), nil, &out, &out); code != 0 {
			t.Fatalf("status %d: %s", code, &out)
		}
		return out.String()
	}
	if idle := status() + status("-o", "json"); strings.Contains(idle, "method_limit") || strings.Contains(idle, "workers would not") {
		t.Errorf("without calls: %s", idle)
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var callers sync.WaitGroup
	defer callers.Wait()
	defer cancel()
	for range 16 {
		callers.Go(func() {
			for ctx.Err() == nil {
				_, _ = sell.Call(ctx, g, item{ID: "hot"}) // the last one is cancelled
			}
		})
	}
	for format, want := range map[string]string{
		"table": "methods      hot-key: more workers would not help",
		"json":  `"method_limit":"hot-key","method_advice":"more workers would not help`,
	} {
		for out := status("-o", format); !strings.Contains(out, want); out = status("-o", format) {
			if time.Sleep(100 * time.Millisecond); ctx.Err() != nil {
				t.Fatalf("want %s in %s", want, out)
			}
		}
	}
}

// unit status shows what a call of a method costs, in text and in JSON.
func TestUnitStatusShowsCosts(t *testing.T) {
	t.Parallel()
	// With more partitions, the count would depend on when the index over all of them is ready.
	g, err := grid.Open(t.Context(), grid.Config{Partitions: 1, Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	type seat struct {
		ID    string `grid:"id,key"`
		Buyer string `grid:"buyer,index"`
	}
	u := processingunit.New("shop")
	seats := processingunit.Space[seat](u, "seats")
	hold := processingunit.Method[seat, int]{Unit: "shop", Name: "hold"}
	hold.Handle(u, func(_ context.Context, tx *grid.Tx, s seat) (int, error) {
		if _, err := seats.In(tx).Query(grid.Template{"buyer": "nobody"}); err != nil {
			return 0, err
		}
		held, err := seats.In(tx).Query(grid.Template{"buyer": s.Buyer})
		if err != nil {
			return 0, err
		}
		return len(held), seats.In(tx).Write(s)
	})
	if err := u.Deploy(t.Context(), g); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"a1", "a2"} {
		if _, err := hold.Call(t.Context(), g, seat{ID: id, Buyer: "ada"}); err != nil {
			t.Fatal(err)
		}
	}
	for format, want := range map[string]string{
		"table": `CONFLICTS/CALL\nhandler +hold +2 +[\d.]+ms +0\.5 +1\.0 +2\.0 +0\.000\n`,
		"json":  `"cost":\{"calls":2,.*"per_call":\{"time_ms":[\d.e-]+,"reads":0.5,"writes":1,"partitions":2,"conflicts":0\}`,
	} {
		var out strings.Builder
		code := run(t.Context(), []string{"--addr", g.Node().Addr(), "unit", "status", "shop", "-o", format}, nil, &out, &out)
		if t.Log(&out); code != 0 || !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("status %d, and no match for %s", code, want)
		}
	}
}
