package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

type rankedSeat struct {
	ID    int    `grid:"id,key"`
	Rank  int    `grid:"rank"`
	Buyer string `grid:"buyer"`
}

var (
	takeBest  = processingunit.Method[ticketRequest, []int]{Unit: "hall", Name: "best"}
	freeSeats = grid.Template{"buyer": ""}
)

func ranksOf(seats []rankedSeat) (ranks []int) {
	for _, s := range seats {
		ranks = append(ranks, s.Rank)
	}
	return ranks
}

// openHall returns free seats of the ranks 10, 20, 30 and so on, which have no relation to their keys.
func openHall(t *testing.T, g *grid.Grid, size int) *grid.Space[rankedSeat] {
	t.Helper()
	seats := must(grid.OpenSpace[rankedSeat](t.Context(), g, "seats"))
	for from := 0; from < size; from += 500 {
		must(0, g.Transact(t.Context(), func(tx *grid.Tx) (err error) {
			for i := from; i < min(from+500, size); i++ {
				err = errors.Join(err, seats.In(tx).Write(rankedSeat{ID: size - i, Rank: 10 * (i + 1)}))
			}
			return err
		}))
	}
	return seats
}

// Concurrent buyers each get the best seats that are free at their turn, in a hall with more seats than a transaction
// may touch. That holds in a leader's batches, across groups and on workers.
func TestTheBestSeatsOfALargeHall(t *testing.T) {
	const size, buyers, each = 4500, 24, 5
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		hall := func() *processingunit.Unit {
			u := processingunit.NewWith("hall", processingunit.Config{MethodsOnWorkers: true})
			seats := processingunit.Space[rankedSeat](u, "seats")
			takeBest.Handle(u, func(_ context.Context, tx *grid.Tx, r ticketRequest) ([]int, error) {
				best, err := seats.In(tx).QueryWith(freeSeats, grid.QueryOptions{OrderBy: "rank", Limit: each})
				for _, s := range best {
					s.Buyer = r.Customer
					err = errors.Join(err, seats.In(tx).Write(s))
				}
				time.Sleep(300 * time.Microsecond) // long enough for a worker
				return ranksOf(best), err
			})
			return u
		}
		c.Deploy(hall)
		for range 3 {
			must(0, hall().DeployWorkers(t.Context(), c.Dial()))
		}
		g := c.Dial()
		openHall(t, g, size)
		var wg sync.WaitGroup
		bought := make([][]int, buyers)
		for i := range buyers {
			wg.Go(func() {
				bought[i] = must(takeBest.Call(t.Context(), g, ticketRequest{Show: fmt.Sprint("door", i%2), Customer: fmt.Sprint(i)}))
			})
		}
		wg.Wait()
		slices.SortFunc(bought, slices.Compare)
		for i, rank := range slices.Concat(bought...) {
			if rank != 10*(i+1) || len(bought[i/each]) != each {
				t.Fatalf("the buyers have the ranks %v", bought)
			}
		}
	})
}

// The commit of an ordered query fails if a write has entered its result, and only then.
func TestWritesThatAnOrderedQueryConflictsWith(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, ctx := c.Dial(), t.Context()
		seats, log := openHall(t, g, 20), counters(t, g, "counters")
		for _, x := range []struct {
			name, order string
			write       rankedSeat
			runs        int
			want        []int
		}{
			{"after the last", "rank", rankedSeat{ID: 101, Rank: 31}, 1, []int{10, 20, 30}},
			{"no match", "rank", rankedSeat{ID: 102, Rank: 1, Buyer: "ann"}, 1, []int{10, 20, 30}},
			{"before the last", "rank", rankedSeat{ID: 103, Rank: 29}, 2, []int{10, 20, 29}},
			{"a later one moves up", "rank", rankedSeat{ID: 10, Rank: 5}, 2, []int{5, 10, 20}},
			{"one of the result is sold", "rank", rankedSeat{ID: 10, Rank: 5, Buyer: "bob"}, 2, []int{10, 20, 29}},
			{"descending, after the last", "-rank", rankedSeat{ID: 104, Rank: 179}, 1, []int{200, 190, 180}},
			{"descending, before the last", "-rank", rankedSeat{ID: 105, Rank: 181}, 2, []int{200, 190, 181}},
		} {
			var got []int
			runs := 0
			must(0, g.Transact(ctx, func(tx *grid.Tx) error {
				best, err := seats.In(tx).QueryWith(freeSeats, grid.QueryOptions{OrderBy: x.order, Limit: 3})
				if got, runs = ranksOf(best), runs+1; runs == 1 {
					must(seats.Write(ctx, x.write))
				}
				return errors.Join(err, log.In(tx).Write(counter{Name: x.name}))
			}))
			if runs != x.runs || !slices.Equal(got, x.want) {
				t.Errorf("%s: %v after %d runs, want %v after %d", x.name, got, runs, x.want, x.runs)
			}
		}
	})
}

// An ordered query sees the transaction's own writes, and refuses what it cannot do.
func TestAnOrderedQuerySeesOwnWrites(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Member(0)
		seats := openHall(t, g, grid.MaxTransactionKeys+10)
		must(0, g.Transact(t.Context(), func(tx *grid.Tx) error {
			in := seats.In(tx)
			best := must(in.QueryWith(freeSeats, grid.QueryOptions{OrderBy: "rank", Limit: 3}))
			best[0].Buyer, best[2].Rank = "ann", 45
			must(0, errors.Join(in.Write(best[0]), errorOf(in.Delete(best[1].ID)), in.Write(best[2]), in.Write(rankedSeat{ID: -1, Rank: 41})))
			if got, want := ranksOf(must(in.QueryWith(freeSeats, grid.QueryOptions{OrderBy: "rank", Limit: 4}))), []int{40, 41, 45, 50}; !slices.Equal(got, want) {
				t.Errorf("ranks %v, want %v", got, want)
			}
			if got := must(in.QueryWith(grid.Where("rank < 45"), grid.QueryOptions{OrderBy: "-rank"})); !slices.Equal(ranksOf(got), []int{41, 40, 10}) {
				t.Errorf("without a limit: %v", got)
			}
			if got := must(in.QueryWith(freeSeats, grid.QueryOptions{Limit: 7})); len(got) != 7 {
				t.Errorf("without an order: %v", got)
			}
			wantError(t, errorOf(in.QueryWith(nil, grid.QueryOptions{Local: true})), grid.ErrInvalid)
			wantError(t, errorOf(in.QueryWith(nil, grid.QueryOptions{OrderBy: "rnak"})), grid.ErrInvalid)
			return nil
		}))
		wantError(t, g.Transact(t.Context(), func(tx *grid.Tx) error {
			return errorOf(seats.In(tx).QueryWith(nil, grid.QueryOptions{OrderBy: "rank"}))
		}), grid.ErrTooLarge)
	})
}

// A query leaves out the seat that an earlier call of its batch has taken. If that call then does not commit, the query
// has missed the best seat, and runs again.
func TestAnOrderedQueryChecksWhatItsBatchHasTaken(t *testing.T) {
	const rounds, counters = 4, 8
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		seats, marks := openHall(t, g, rounds+2), must(grid.OpenSpace[rankedSeat](t.Context(), g, "marks"))
		must(marks.Write(t.Context(), rankedSeat{ID: 0}))
		must(marks.Write(t.Context(), rankedSeat{ID: 1}))
		must(marks.Claim(t.Context(), 1, grid.ClaimOptions{}))
		// Every call has the key of mark 0, and so joins the queue that the counters make there.
		// A write of the claimed mark 1 fails at the commit.
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("hall")
			takeBest.Handle(u, func(_ context.Context, tx *grid.Tx, r ticketRequest) ([]int, error) {
				if _, err := marks.In(tx).Read(0); err != nil || r.Customer == "counts" {
					time.Sleep(time.Millisecond) // the other calls gather meanwhile
					_, failure := marks.In(tx).Change(0, grid.Add("rank", 1))
					return nil, errors.Join(err, failure)
				}
				best, err := seats.In(tx).QueryWith(freeSeats, grid.QueryOptions{OrderBy: "rank", Limit: 1})
				if err == nil && r.Customer == "fails" {
					err = marks.In(tx).Write(rankedSeat{ID: 1})
				}
				if err != nil {
					return nil, err
				}
				best[0].Buyer = r.Customer
				return ranksOf(best), seats.In(tx).Write(best[0])
			})
			return u
		})
		call := func(customer string) ([]int, error) {
			return takeBest.Call(t.Context(), g, ticketRequest{Show: "0", Customer: customer})
		}
		for round := 1; round <= rounds; round++ {
			var wg sync.WaitGroup
			for range counters {
				wg.Go(func() {
					for range 10 {
						must(call("counts"))
					}
				})
			}
			time.Sleep(20 * time.Millisecond)
			wg.Go(func() {
				if _, err := call("fails"); !errors.Is(err, grid.ErrClaimed) {
					t.Errorf("round %d: the call that cannot commit: %v", round, err)
				}
			})
			time.Sleep(100 * time.Microsecond)
			if got := must(call("buys")); got[0] != 10*round {
				t.Errorf("round %d: the buyer has got rank %d", round, got[0])
			}
			wg.Wait()
		}
	})
}
