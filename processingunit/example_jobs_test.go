package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

type Order struct {
	ID string `grid:"id,key"`
}

// deploy starts a grid in memory with a unit.
func deploy(ctx context.Context, u *processingunit.Unit) *grid.Grid {
	g, err := grid.Open(ctx, grid.Config{Partitions: 4})
	if err == nil {
		err = u.Deploy(ctx, g)
	}
	if err != nil {
		log.Fatal(err)
	}
	return g
}

// A job that fails is retried. The effect that it passes to Done is applied exactly once.
func ExampleClaim() {
	u := processingunit.New("shop")
	unpaid, paid := processingunit.Space[Order](u, "unpaid"), processingunit.Space[Order](u, "paid")
	processingunit.Claim(u, unpaid, func(ctx context.Context, job *processingunit.Job[Order]) error {
		fmt.Println("attempt", job.Attempts+1, "of", job.ID())
		if job.Attempts == 0 {
			return errors.New("the bank is down")
		}
		return job.Done(ctx, func(tx *grid.Tx) error { return paid.In(tx).Write(job.Value) })
	}, processingunit.WorkOptions{Pause: time.Millisecond})

	ctx := context.Background()
	defer deploy(ctx, u).Close()
	if _, err := unpaid.Write(ctx, Order{ID: "o-1"}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(paid.Take(ctx, "o-1", grid.Wait(time.Minute)))
	// Output:
	// attempt 1 of unpaid/o-1
	// attempt 2 of unpaid/o-1
	// {o-1} <nil>
}

// When a step refuses, the steps before it are undone.
func ExampleSteps() {
	events := make(chan string, 2)
	report := func(event string) func(context.Context, *processingunit.Job[Order]) error {
		return func(context.Context, *processingunit.Job[Order]) error {
			events <- event
			return nil
		}
	}
	u := processingunit.New("shop")
	orders := processingunit.Space[Order](u, "orders")
	processingunit.Claim(u, orders, processingunit.Steps(
		processingunit.Step[Order]{Name: "charge", Do: report("charged"), Undo: report("refunded")},
		processingunit.Step[Order]{Name: "ship", Do: func(context.Context, *processingunit.Job[Order]) error {
			return processingunit.Refuse("out of stock")
		}},
	), processingunit.WorkOptions{})

	ctx := context.Background()
	defer deploy(ctx, u).Close()
	if _, err := orders.Write(ctx, Order{ID: "o-1"}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-events, "and", <-events)
	// Output: charged and refunded
}

// A job can be moved to another time or cancelled, as long as it is not running.
func ExampleCancel() {
	u := processingunit.New("shop")
	reminders := processingunit.Space[Order](u, "reminders")

	ctx := context.Background()
	g := deploy(ctx, u)
	defer g.Close()
	if _, err := reminders.Write(ctx, Order{ID: "o-1"}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(processingunit.Reschedule(ctx, g, "reminders", "o-1", time.Now().Add(72*time.Hour)))
	fmt.Println(processingunit.Cancel(ctx, g, "reminders", "o-1"))
	fmt.Println(errors.Is(processingunit.Cancel(ctx, g, "reminders", "o-1"), grid.ErrNotFound))
	// Output:
	// <nil>
	// <nil>
	// true
}

// This schedule runs at 18:00 in Berlin on the last day of each month, in one of the unit's processes.
func ExampleEvery() {
	u := processingunit.New("shop")
	processingunit.Every(u, "invoices", "TZ=Europe/Berlin 0 18 L * *", func(_ context.Context, job *processingunit.Job[processingunit.Tick]) error {
		fmt.Println("invoices for", job.Value.At.Month())
		return nil
	}, processingunit.WorkOptions{Timeout: time.Hour})

	g := deploy(context.Background(), u)
	fmt.Println(g.Close())
	// Output: <nil>
}

// A service runs on any instance of its unit, and is not a transaction.
func ExampleService() {
	greet := processingunit.Service[string, string]{Unit: "shop", Name: "greet"}
	u := processingunit.New("shop")
	greet.Handle(u, func(_ context.Context, name string) (string, error) { return "hello, " + name, nil })

	ctx := context.Background()
	g := deploy(ctx, u)
	defer g.Close()
	fmt.Println(greet.Call(ctx, g, "ann"))
	// Output: hello, ann <nil>
}
