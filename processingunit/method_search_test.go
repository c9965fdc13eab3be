package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

type stay struct {
	ID    string `grid:"id,key"`
	Guest string `grid:"guest,index"`
	Rank  int    `grid:"rank"`
}

const bookingsPerGuest = 3

var (
	bookTable      = processingunit.Method[ticketRequest, bool]{Unit: "inn", Name: "book"}
	errFullyBooked = processingunit.Refusal("limit")
)

// addStay adds a stay unless the guest has reached the limit.
func addStay(bookings grid.TxSpace[stay], guest, id string) error {
	have, err := bookings.Query(grid.Template{"guest": guest})
	if err != nil {
		return err
	}
	if len(have) >= bookingsPerGuest {
		return errFullyBooked
	}
	return bookings.Write(stay{ID: id, Guest: guest})
}

// newInn returns a unit whose method books for the customer. The show "hot" also counts its bookings in one entry.
func newInn(runs *atomic.Int64) func() *processingunit.Unit {
	return func() *processingunit.Unit {
		u := processingunit.NewWith("inn", processingunit.Config{MethodsOnWorkers: true})
		bookings, totals := processingunit.Space[stay](u, "bookings"), processingunit.Space[counter](u, "totals")
		bookTable.Handle(u, func(_ context.Context, tx *grid.Tx, r ticketRequest) (bool, error) {
			runs.Add(1)
			if r.Show == "hot" {
				if _, err := totals.In(tx).Change("hot", grid.Add("n", 1)); err != nil {
					return false, err
				}
			}
			time.Sleep(300 * time.Microsecond) // long enough for a worker
			return true, addStay(bookings.In(tx), r.Customer, tx.NewUUID())
		})
		return u
	}
}

// A limit that rests on a search holds when leaders, followers, batches, workers and clients all book at once.
func TestALimitBySearchHoldsOnEveryRoute(t *testing.T) {
	const guests, tries = 6, 12
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		inn, ctx := newInn(new(atomic.Int64)), t.Context()
		c.Deploy(inn)
		must(0, inn().DeployWorkers(ctx, c.Dial()))
		client := c.Dial()
		must(counters(t, client, "totals").Write(ctx, counter{Name: "hot"}))
		bookings := must(grid.OpenSpace[stay](ctx, client, "bookings"))
		var wg sync.WaitGroup
		var booked [guests]atomic.Int64
		for i := range guests * tries {
			guest, try := i%guests, i/guests
			wg.Go(func() {
				r := ticketRequest{Show: fmt.Sprint("show", i), Customer: fmt.Sprint("guest", guest)}
				var err error
				switch try % 4 {
				case 0:
					err = client.Transact(ctx, func(tx *grid.Tx) error { return addStay(bookings.In(tx), r.Customer, r.Show) })
				case 1:
					r.Show = "hot"
					fallthrough
				case 2:
					_, err = bookTable.Call(ctx, client, r)
				default:
					_, err = bookTable.Call(ctx, c.Member(i%3), r)
				}
				if err == nil {
					booked[guest].Add(1)
				} else if !errors.Is(err, errFullyBooked) {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		for guest := range guests {
			stored := must(bookings.Count(ctx, grid.Template{"guest": fmt.Sprint("guest", guest)}))
			if stored != bookingsPerGuest || booked[guest].Load() != bookingsPerGuest {
				t.Errorf("guest %d has %d bookings, and was told of %d", guest, stored, booked[guest].Load())
			}
		}
	})
}

// Calls with different routing keys that each add a match to one search end up in one queue. Otherwise all would run again
// for each that commits.
func TestCallsThatContendForASearchRunInTurn(t *testing.T) {
	const callers = 100
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var runs atomic.Int64
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("inn")
			bookings := processingunit.Space[stay](u, "bookings")
			bookTable.Handle(u, func(_ context.Context, tx *grid.Tx, r ticketRequest) (bool, error) {
				runs.Add(1)
				have, err := bookings.In(tx).Query(grid.Template{"guest": r.Customer})
				time.Sleep(100 * time.Microsecond) // runs in different queues overlap
				return true, errors.Join(err, bookings.In(tx).Write(stay{ID: r.Show, Guest: r.Customer, Rank: len(have)}))
			})
			return u
		})
		client, ctx := c.Dial(), t.Context()
		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				if _, err := bookTable.Call(ctx, client, ticketRequest{Show: fmt.Sprint("show", i), Customer: "ann"}); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()

		ranks := map[int]bool{}
		for b, err := range must(grid.OpenSpace[stay](ctx, client, "bookings")).Query(ctx, grid.Template{"guest": "ann"}) {
			ranks[must(b, err).Rank] = true
		}
		if len(ranks) != callers || runs.Load() > 12*callers {
			t.Errorf("%d calls have seen %d different counts, in %d runs", callers, len(ranks), runs.Load())
		}
	})
}

// The commit of a search by an indexed value fails if a match has come, changed or gone meanwhile, and for no other write.
func TestWritesThatAnIndexedSearchConflictsWith(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, ctx := c.Dial(), t.Context()
		bookings, log := must(grid.OpenSpace[stay](ctx, g, "bookings")), counters(t, g, "counters")
		write := func(b stay, options ...grid.WriteOption) func() {
			return func() { must(bookings.Write(ctx, b, options...)) }
		}
		for _, x := range []struct {
			name          string
			meanwhile     func()
			runs, matches int
		}{
			{"another value", write(stay{ID: "1", Guest: "bob"}), 1, 0},
			{"the first match", write(stay{ID: "2", Guest: "ann"}), 2, 1},
			{"an entry changes into a match", write(stay{ID: "1", Guest: "ann"}), 2, 2},
			{"one match replaces another", func() {
				write(stay{ID: "1", Guest: "bob"})()
				write(stay{ID: "3", Guest: "ann"}, grid.WithLease(time.Second))()
			}, 2, 2},
			{"a match expires", func() { time.Sleep(time.Second) }, 2, 1},
			{"a match is removed", func() { must(bookings.Delete(ctx, "2")) }, 2, 0},
		} {
			runs, matches := 0, 0
			must(0, g.Transact(ctx, func(tx *grid.Tx) error {
				found, err := bookings.In(tx).Query(grid.Template{"guest": "ann"})
				if runs, matches = runs+1, len(found); runs == 1 {
					x.meanwhile()
				}
				return errors.Join(err, log.In(tx).Write(counter{Name: x.name}))
			}))
			if runs != x.runs || matches != x.matches {
				t.Errorf("%s: %d matches after %d runs, want %d after %d", x.name, matches, runs, x.matches, x.runs)
			}
		}
	})
}

// The same holds for a method's ordered query with few candidates: only a write that enters its result is a conflict.
func TestWritesThatAMethodsOrderedSearchConflictsWith(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var meanwhile []stay
		runs := 0
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("hall")
			bookings, log := processingunit.Space[stay](u, "bookings"), processingunit.Space[counter](u, "counters")
			takeBest.Handle(u, func(_ context.Context, tx *grid.Tx, _ ticketRequest) (ranks []int, err error) {
				best, err := bookings.In(tx).QueryWith(grid.Template{"guest": "ann"}, grid.QueryOptions{OrderBy: "rank", Limit: 2})
				for _, b := range best {
					ranks = append(ranks, b.Rank)
				}
				for _, b := range meanwhile {
					must(bookings.Write(t.Context(), b))
				}
				runs, meanwhile = runs+1, nil
				return ranks, errors.Join(err, log.In(tx).Write(counter{Name: "runs"}))
			})
			return u
		})
		for _, x := range []struct {
			name  string
			write []stay
			runs  int
			want  []int
		}{
			{"the first matches", []stay{{"1", "ann", 10}, {"2", "ann", 20}, {"3", "ann", 30}}, 2, []int{10, 20}},
			{"after the last", []stay{{"4", "ann", 21}, {"3", "ann", 31}}, 1, []int{10, 20}},
			{"before the last", []stay{{"5", "ann", 19}}, 2, []int{10, 19}},
			{"a later one moves up", []stay{{"3", "ann", 5}}, 2, []int{5, 10}},
		} {
			runs, meanwhile = 0, x.write
			if got := must(takeBest.Call(t.Context(), c.Dial(), ticketRequest{Show: "door"})); runs != x.runs || !slices.Equal(got, x.want) {
				t.Errorf("%s: %v after %d runs, want %v after %d", x.name, got, runs, x.want, x.runs)
			}
		}
	})
}

// A call that waits behind a hot entry finds the matches that the calls before it in its batch have written, so it needs no
// further run.
func TestABatchSearchesItsOwnWrites(t *testing.T) {
	const guests, tries = 10, 5
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var runs atomic.Int64
		c.Deploy(newInn(&runs))
		g, ctx := c.Dial(), t.Context()
		totals := counters(t, g, "totals")
		must(totals.Write(ctx, counter{Name: "hot"}))
		must(bookTable.Call(ctx, g, ticketRequest{Show: "first", Customer: "all partitions get the space"}))
		runs.Store(0)
		var wg sync.WaitGroup
		for i := range guests * tries {
			wg.Go(func() {
				if _, err := bookTable.Call(ctx, g, ticketRequest{Show: "hot", Customer: fmt.Sprint(i / tries)}); err != nil && !errors.Is(err, errFullyBooked) {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if total := must(totals.Read(ctx, "hot")); total.N != guests*bookingsPerGuest {
			t.Errorf("%d bookings, want %d", total.N, guests*bookingsPerGuest)
		}
		// All calls run once side by side, and once more in the queue.
		if most := int64(2 * guests * tries); runs.Load() > most {
			t.Errorf("%d runs, want at most %d", runs.Load(), most)
		}
	})
}

// An ordered query in a batch ranks the uncommitted writes of the calls before it among the stored entries. Ties keep their
// order when those commit, so an entry that has lost its first place never gets it back.
func TestABatchRanksItsOwnWrites(t *testing.T) {
	const callers, calls = 16, 192
	for name, step := range map[string]int{"distinct ranks": 1, "ties": 3, "all tie": 2 * calls} {
		t.Run(name, func(t *testing.T) {
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				c.Deploy(func() *processingunit.Unit {
					u := processingunit.New("hall")
					bookings, totals := processingunit.Space[stay](u, "bookings"), processingunit.Space[counter](u, "totals")
					// Each call returns its number and the rank and the number of the best entry so far, and adds an entry.
					takeBest.Handle(u, func(_ context.Context, tx *grid.Tx, _ ticketRequest) ([]int, error) {
						total, err := totals.In(tx).Change("hot", grid.Add("n", 1))
						if err != nil {
							return nil, err
						}
						best, err := bookings.In(tx).QueryWith(grid.Template{"guest": "ann"}, grid.QueryOptions{OrderBy: "-rank", Limit: 1})
						if err != nil {
							return nil, err
						}
						n := total.N
						return []int{n, best[0].Rank, must(strconv.Atoi(best[0].ID))}, bookings.In(tx).Write(stay{fmt.Sprint(n), "ann", n / step})
					})
					return u
				})
				g, ctx := c.Dial(), t.Context()
				must(counters(t, g, "totals").Write(ctx, counter{Name: "hot"}))
				must(must(grid.OpenSpace[stay](ctx, g, "bookings")).Write(ctx, stay{"0", "ann", 0}))
				var wg sync.WaitGroup
				var firsts [calls]int
				for range callers {
					wg.Go(func() {
						for range calls / callers {
							got, err := takeBest.Call(ctx, g, ticketRequest{Show: "hot"})
							if err != nil || got[1] != (got[0]-1)/step {
								t.Errorf("the number and the best entry are %v: %v", got, err)
								return
							}
							firsts[got[0]-1] = got[2]
						}
					})
				}
				if wg.Wait(); !slices.IsSorted(firsts[:]) {
					t.Errorf("the best entries were %v", firsts)
				}
			})
		})
	}
}
