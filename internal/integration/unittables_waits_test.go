package integration_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/processingunit"
)

var placeOrder = processingunit.Method[order, bool]{Unit: "shop", Name: "place"}

// A unit that does not wait has an alarm for what only the database checks, until a version accepts that or waits. Then its methods
// get the database's refusal, also if workers may run them.
func TestAUnitWaitsOrAccepts(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	s.sql(`CREATE FUNCTION known(buyer text) RETURNS boolean LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN buyer <> ''nobody''; END';
		DROP TABLE order_lines;
		ALTER TABLE orders ADD CONSTRAINT known_buyer CHECK (known(buyer))`)
	g := s.open()
	version := func(c processingunit.Config) *processingunit.Unit {
		u := processingunit.NewWith("shop", c)
		orders := processingunit.Table[order](u, "orders", processingunit.GridOwns)
		placeOrder.Handle(u, func(_ context.Context, tx *grid.Tx, o order) (bool, error) { return true, orders.In(tx).Write(o) })
		return u
	}
	deploy := func(c processingunit.Config, alarm bool) *processingunit.Unit {
		u := version(c)
		must(t, u.Deploy(ctx, g))
		s.await("the alarm follows", func() bool {
			v, err := g.Node().Monitor().View(ctx)
			return err == nil && alarm == slices.ContainsFunc(v.Alarms, func(a overview.Alarm) bool {
				return a.Name == "constraints-unchecked" && strings.Contains(a.Says, "known_buyer of orders")
			})
		})
		return u
	}
	deploy(processingunit.Config{}, true).Drain()
	deploy(processingunit.Config{AcceptConstraints: []string{"known_buyer"}}, false).Drain()
	waiting := processingunit.Config{WaitForDatabase: true, MethodsOnWorkers: true}
	deploy(waiting, false)
	worker, err := grid.Dial(ctx, s.config.Listen)
	must(t, err)
	defer worker.Close()
	must(t, version(waiting).DeployWorkers(ctx, worker))

	if _, err := placeOrder.Call(ctx, worker, order{7, "nobody"}); !errors.Is(err, grid.ErrCheck) {
		t.Errorf("an order that the database refuses: %v", err)
	}
	_, err = placeOrder.Call(ctx, worker, order{8, "bob"})
	if must(t, err); s.sql("SELECT string_agg(buyer, ' ' ORDER BY id) FROM orders") != "ann bob" {
		t.Error("the table lacks the order")
	}
	s.await("the overview counts both", func() bool {
		v, err := g.Node().Monitor().View(ctx)
		return err == nil && slices.Equal(v.Readers[0].Waits, []overview.ReaderWait{{Space: "orders", Constraint: "known_buyer", Count: 2}})
	})
}
