package examples

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

type Trolley struct {
	User  string   `grid:"user,key"`
	Items []string `grid:"items"`
}

var (
	SaveTrolley = processingunit.Method[Trolley, bool]{Unit: "trolleys", Name: "save"}
	DropTrolley = processingunit.Method[Trolley, bool]{Unit: "trolleys", Name: "drop"}
)

func newTrolleys() *processingunit.Unit {
	u := processingunit.New("trolleys")
	trolleys := processingunit.Space[Trolley](u, "trolleys")
	abandon := processingunit.Timer(u, DropTrolley)
	SaveTrolley.Handle(u, func(_ context.Context, tx *grid.Tx, t Trolley) (bool, error) {
		if err := trolleys.In(tx).Write(t); err != nil {
			return false, err
		}
		return true, abandon.Set(tx, t.User, u.Grid().Wall().Add(30*time.Minute), Trolley{User: t.User})
	})
	DropTrolley.Handle(u, func(_ context.Context, tx *grid.Tx, t Trolley) (bool, error) {
		if _, err := abandon.Cancel(tx, t.User); err != nil { // for a call by the user
			return false, err
		}
		return trolleys.In(tx).Delete(t.User)
	})
	return u
}

// The trolley of docs/jobs.md is dropped half an hour after it was last saved.
func TestAnAbandonedTrolley(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(newTrolleys)
		ctx, g := t.Context(), c.Dial()
		for range 2 {
			time.Sleep(10 * time.Second)
			if _, err := SaveTrolley.Call(ctx, g, Trolley{User: "ann", Items: []string{"tea"}}); err != nil {
				t.Fatal(err)
			}
		}
		c.Advance(30*time.Minute - 15*time.Second)
		for _, want := range []int64{1, 1, 0} { // 5 s before and after the first time, and 5 s after the second
			if n, err := g.Count(ctx, "trolleys", nil); n != want || err != nil {
				t.Errorf("%d trolleys, want %d: %v", n, want, err)
			}
			c.Advance(10 * time.Second)
		}
	})
}

type Bounce struct {
	To     string `grid:"to,key"`
	Reason string `grid:"reason"`
}

// The function for dead mails of docs/jobs.md records why an address has failed.
func TestABouncedMail(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		u := processingunit.New("post")
		mails, bounces := processingunit.Space[Mail](u, "mails"), processingunit.Space[Bounce](u, "bounces")
		send := func(context.Context, *processingunit.Job[Mail]) error { return errors.New("no such mailbox") }
		processingunit.Claim(u, mails, send, processingunit.WorkOptions{Attempts: 1})
		processingunit.OnDead(u, mails, func(_ context.Context, tx *grid.Tx, job processingunit.DeadJob[Mail]) error {
			return bounces.In(tx).Write(Bounce{To: job.Value.To, Reason: job.Error})
		})
		c.Deploy(func() *processingunit.Unit { return u })
		if _, err := mails.Write(t.Context(), Mail{ID: "m-1", To: "bob@example.com"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if b, err := bounces.Read(t.Context(), "bob@example.com"); b.Reason != "no such mailbox" {
			t.Errorf("%+v, %v", b, err)
		}
	})
}
