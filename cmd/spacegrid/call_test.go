package main

import (
	"context"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// call prints the response, and tells scripts by its status what else has happened.
func TestCall(t *testing.T) {
	t.Parallel()
	g, err := grid.Open(t.Context(), grid.Config{Partitions: 4, Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	u := processingunit.New("shop")
	processingunit.Handle(u, "add", func(_ context.Context, tx *grid.Txn, n int) (any, error) {
		e, err := tx.Change(grid.DefaultSpace, tx.Key(), grid.OrCreate(), grid.Add("n", n).Max(5))
		if err != nil {
			return nil, processingunit.Refusal("full")
		}
		sum, _ := e.Field("n")
		return sum, nil
	})
	processingunit.Handle(u, "load", func(context.Context, *grid.Txn, int) (any, error) { return nil, grid.ErrLoading })
	processingunit.Service[int, any]{Unit: "shop", Name: "charge"}.Handle(u, func(context.Context, int) (any, error) { return nil, grid.ErrStale })
	type item struct {
		ID    string `grid:"id,key"`
		Price string `grid:"price,decimal,omitempty"`
	}
	processingunit.Method[item, item]{Unit: "shop", Name: "echo"}.Handle(u, func(_ context.Context, _ *grid.Tx, i item) (item, error) { return i, nil })
	if err := u.Deploy(t.Context(), g); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args, says string
		status     int
	}{
		{"add k 2 --id a", "2\n", 0}, {"add k 2 --id a", "2\n", 0}, {"add k 2", "4\n", 0},
		{"add k 2", "refused: full", 5}, {"add k 2 -o json", `"refusal":"full"`, 5},
		{"add k {", "is not JSON", 2}, {"add k 1 --id=", "0 bytes", 2}, {"other k 1", "no such unit or handler", 3},
		{"load k 1", "safe to retry", 6}, {"charge 1", "not undone", 6},
		{`echo {"id":"k"}`, `{"id":"k"}`, 0}, {"echo {}", "set its field in the request", 2}, {"ehco {}", `did you mean "echo"?`, 3},
		{`echo {"id":"k","price":99999999999999.99}`, `"price":"99999999999999.99"`, 0},
	} {
		var out strings.Builder
		status := run(t.Context(), strings.Fields("--addr "+g.Node().Addr()+" call shop "+c.args), nil, &out, &out)
		if status != c.status || !strings.Contains(out.String(), c.says) {
			t.Errorf("%s: status %d: %s", c.args, status, &out)
		}
	}
	var out strings.Builder
	status := run(t.Context(), []string{"--addr", g.Node().Addr(), "unit", "status", "shop"}, nil, &out, &out)
	if _, last, _ := strings.Cut(out.String(), "LAST ERROR"); status != 0 || !strings.Contains(last, "space: loading") || strings.Contains(last, "full") {
		t.Errorf("unit status: status %d: %s", status, &out)
	}
}
