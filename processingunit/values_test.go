package processingunit_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/processingunit"
)

// A handler takes the JSON that declared fields take, and its cyclic response fails the call, not the member.
func TestHandlerValues(t *testing.T) {
	type booking struct {
		ID string    `grid:"id,key"`
		At time.Time `grid:"at"`
		N  int       `grid:"n"`
	}
	type link struct{ Next *link }
	echo, cycle := processingunit.Method[booking, booking]{Unit: "u", Name: "echo"}, processingunit.Method[booking, *link]{Unit: "u", Name: "cycle"}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("u")
			echo.Handle(u, func(_ context.Context, _ *grid.Tx, b booking) (booking, error) { return b, nil })
			cycle.Handle(u, func(context.Context, *grid.Tx, booking) (*link, error) {
				l := &link{}
				l.Next = l
				return l, nil
			})
			return u
		})
		g := c.Dial()
		for request, want := range map[string]string{
			`{"id":"a","at":"2026-01-01T00:00:00Z","n":5.0}`: `{"n":5,"at":{"$time":"2026-01-01T00:00:00Z"},"id":"a"}`,
			`{"id":"a","at":null}`:                           `{"n":0,"at":{"$time":"0001-01-01T00:00:00Z"},"id":"a"}`,
			`{"id":"a","at":5}`:                              `field "at": 5 does not fit time.Time (it is an integer)`,
		} {
			body, _ := msgp.FromJSON(nil, []byte(request))
			body, err := g.Call(t.Context(), "u", "echo", []byte("a"), body)
			got, _ := msgp.AppendJSON(nil, body)
			if string(got) != want && (err == nil || !strings.Contains(err.Error(), want)) {
				t.Errorf("%s is answered with %s, %v", request, got, err)
			}
		}
		if _, err := cycle.Call(t.Context(), g, booking{ID: "a"}); err == nil || !strings.Contains(err.Error(), "nested more than 16 deep") {
			t.Errorf("a cyclic response: %v", err)
		}
	})
}

// A saga keeps the fields that its struct lacks inside of nested structs too.
func TestASagaKeepsNestedFields(t *testing.T) {
	type order struct {
		ID    string `grid:"id,key"`
		Buyer struct {
			Name string `grid:"name"`
		} `grid:"buyer"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("u")
			processingunit.Claim(u, processingunit.Space[order](u, "orders"), processingunit.Steps(
				processingunit.Step[order]{Name: "first", Do: func(_ context.Context, j *processingunit.Job[order]) error {
					j.Value.Buyer.Name = "bob"
					return nil
				}},
				processingunit.Step[order]{Name: "last", Do: func(ctx context.Context, j *processingunit.Job[order]) error {
					return j.Done(ctx, nil)
				}},
			), processingunit.WorkOptions{})
			return u
		})
		w, err := g.Watch(t.Context(), "orders", grid.WatchOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for e, err := range w.Events(t.Context()) {
			if e.Kind == grid.SnapshotEnd {
				_, failed := g.Change(t.Context(), "orders", "a", grid.OrCreate(), grid.Set("buyer.vip", true))
				err = errors.Join(err, failed)
			}
			if err != nil {
				t.Fatal(err)
			}
			if step, _ := e.Entry.Field("_step"); step == "last" {
				buyer, _ := msgp.Field(e.Entry.Value, "buyer")
				if got, _ := msgp.AppendJSON(nil, buyer); string(got) != `{"vip":true,"name":"bob"}` {
					t.Errorf("the buyer is %s", got)
				}
				return
			}
		}
	})
}
