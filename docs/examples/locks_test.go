package examples

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

func writeReport(ctx context.Context, token uint64) error {
	fmt.Println("writing with a token:", token > 0) //nolint:forbidigo // the example checks this output
	return ctx.Err()
}

// The work under a lock gets its context and its fencing token.
func Example_lock() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		lock, err := g.Lock(ctx, "report", grid.LockOptions{})
		if err != nil {
			return err
		}
		err = writeReport(lock.Context(), lock.Token)
		return errors.Join(err, lock.Unlock(ctx))
	})
	// Output: writing with a token: true
}

// A transaction of a former holder is refused.
func Example_holds() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, seats *grid.Space[Seat]) error {
		lock, err := g.Lock(ctx, "prices", grid.LockOptions{})
		if err != nil {
			return err
		}
		for range 2 {
			err = g.Transact(ctx, func(tx *grid.Tx) error {
				if err := tx.Holds(lock.Name, lock.ID); err != nil {
					return err
				}
				_, err := seats.In(tx).Change("A1", grid.Add("price", 5))
				return err
			})
			fmt.Println(err == nil, errors.Is(err, grid.ErrFenced), lock.Unlock(ctx) == nil)
		}
		return nil
	})
	// Output:
	// true false true
	// false true false
}

// A semaphore admits as many as it has permits.
func Example_semaphore() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		for range 3 {
			permit, err := g.TryLock(ctx, "renders", grid.LockOptions{Permits: 2})
			fmt.Println(permit != nil, errors.Is(err, grid.ErrLockHeld))
		}
		return nil
	})
	// Output:
	// true false
	// true false
	// false true
}

// The leader works until it resigns, and others see who leads.
func Example_election() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		show := func(leader string) {
			fmt.Println("led by", leader)
			stop()
		}
		schedule := func(context.Context) {
			for leader, err := range g.ObserveLeader(ctx, "scheduler") {
				if err != nil {
					break
				}
				show(leader) // "" while there is no leader
			}
		}
		for ctx.Err() == nil {
			term, err := g.Campaign(ctx, "scheduler", "10.0.0.7:8080", grid.LockOptions{})
			if err != nil {
				return err
			}
			schedule(term.Context()) // returns when that context ends, or at shutdown
			_ = term.Unlock(ctx)     // resign; ErrFenced if the term is already over
		}
		return nil
	})
	// Output: led by 10.0.0.7:8080
}

// A refused request learns how long to wait.
func Example_rateLimit() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		for range 6 {
			a, err := g.Allow(ctx, "login/ann", grid.Rate{Count: 5, Per: time.Hour}, 1)
			if err != nil {
				return err
			}
			if !a.Allowed {
				fmt.Println("try again in", a.RetryAfter.Round(time.Minute))
			}
		}
		return nil
	})
	// Output: try again in 12m0s
}
