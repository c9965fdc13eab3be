package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// stockRequest is a call of the paidShop, and the job that it leaves.
type stockRequest struct {
	ID   string `grid:"id,key"`
	Item int64  `grid:"item"`
	// Add is added to the item's counter. With 0, the item is touched instead.
	Add int `grid:"add"`
	// Buyer gets a hold, unless it is 0.
	Buyer int64 `grid:"buyer"`
}

type paidHold struct {
	ID      int64  `grid:"id,key,auto"`
	Item    int64  `grid:"item"`
	Buyer   int64  `grid:"buyer"`
	Request string `grid:"request"`
}

var takeStock = processingunit.Method[stockRequest, bool]{Unit: "shop", Name: "take"}

// paidShop has a counter, a shared table of new rows only, and jobs that wait for the tables.
type paidShop struct {
	*tableSite
	g     *grid.Grid
	stock *grid.Space[stockRecord]
	// paid has the requests whose jobs have run, and undone the rejected ones. Neither is a table.
	paid, undone *grid.Space[undoneHold]
}

func openPaidShop(t *testing.T, groups int) *paidShop {
	u := processingunit.New("shop")
	s := &paidShop{
		tableSite: newSite(t, shared.Server(t)),
		stock: processingunit.TableWith[stockRecord](u, "stock", processingunit.Shared,
			processingunit.TableOptions{Counters: []string{"allocated"}, Bounds: []string{"allocated <= in_stock"}}),
		paid: processingunit.Space[undoneHold](u, "paid"), undone: processingunit.Space[undoneHold](u, "undone"),
	}
	holds := processingunit.TableWith[paidHold](u, "holds", processingunit.Shared, processingunit.TableOptions{NewRowsOnly: true})
	payments := processingunit.Space[stockRequest](u, "payments")
	takeStock.Handle(u, func(_ context.Context, tx *grid.Tx, r stockRequest) (_ bool, err error) {
		if r.Add == 0 {
			err = s.stock.In(tx).Touch(r.Item)
		} else {
			_, err = s.stock.In(tx).Change(r.Item, grid.Add("allocated", r.Add))
		}
		if err == nil && r.Buyer != 0 {
			err = holds.In(tx).Insert(&paidHold{Item: r.Item, Buyer: r.Buyer, Request: r.ID})
		}
		if err != nil {
			return false, err
		}
		return true, payments.In(tx).WriteAfterStored(r)
	})
	processingunit.Claim(u, payments, func(ctx context.Context, job *processingunit.Job[stockRequest]) error {
		_, err := s.paid.Write(ctx, undoneHold{ID: job.Value.ID})
		return err
	}, processingunit.WorkOptions{Workers: 4})
	processingunit.OnRejected(u, "stock", func(_ context.Context, tx *grid.Tx, r processingunit.Rejection) error {
		return s.undone.In(tx).Write(undoneHold{r.RequestID, r.Reason})
	}, processingunit.WorkOptions{})
	s.sql(stockSchema + `; ALTER TABLE stock ADD CHECK (allocated <= in_stock); ALTER TABLE holds ADD request text;
		INSERT INTO holds (item, buyer) SELECT 1, 1 FROM generate_series(1, 10); UPDATE stock SET allocated = 10 WHERE id = 1`)
	s.config.Groups = groups
	s.g = s.open()
	must(t, u.Deploy(t.Context(), s.g))
	return s
}

func (s *paidShop) call(r stockRequest) error {
	_, err := takeStock.CallOnce(s.Context(), s.g, r.ID, r)
	return err
}

func (s *paidShop) pause(paused bool) {
	must(s, s.g.AlterSink(s.Context(), "shop", grid.SinkAlteration{Paused: &paused}))
	s.await("the sink follows", func() bool {
		status, err := s.g.Inspect(s.Context(), s.g.Members()[0].ID, "sinks")
		return err == nil && strings.Contains(string(status), `"paused"`) == paused
	})
}

// sellBySQL sells n of item 1, or what is left.
func (s *paidShop) sellBySQL(n int) {
	s.sql(fmt.Sprintf(`BEGIN; SELECT FROM stock WHERE id = 1 FOR UPDATE;
		WITH sold AS (INSERT INTO holds (item, buyer) SELECT 1, 2 FROM stock, generate_series(1, least(%d, in_stock - allocated)) WHERE id = 1 RETURNING id)
		UPDATE stock SET allocated = allocated + (SELECT count(*) FROM sold) WHERE id = 1; COMMIT`, n))
}

func (s *paidShop) idsIn(records *grid.Space[undoneHold]) (ids []string) {
	for r, err := range records.Query(s.Context(), grid.Template{}) {
		must(s, err)
		ids = append(ids, r.ID)
	}
	return slices.Sorted(slices.Values(ids))
}

// settle returns the acknowledged requests whose jobs have run. It requires that each of the others is rejected, has lost its
// job and is refused when it is repeated.
func (s *paidShop) settle(acknowledged []stockRequest) (paid []string) {
	must(s, errors.Join(s.g.FlushSink(s.Context(), "shop"), s.g.WaitReader(s.Context(), "shop")))
	s.await("a payment or a rejection of each request", func() bool { return len(s.idsIn(s.paid))+len(s.idsIn(s.undone)) >= len(acknowledged) })
	s.await("no job is left", func() bool {
		left, err := s.g.Count(s.Context(), "payments", nil)
		return err == nil && left == 0
	})
	paid, undone := s.idsIn(s.paid), s.idsIn(s.undone)
	for _, r := range acknowledged {
		err, ran := s.call(r), slices.Contains(paid, r.ID)
		if ran == slices.Contains(undone, r.ID) || ran && err != nil || !ran && !errors.Is(err, processingunit.ErrUndone) {
			s.Errorf("a repeat of %+v gets %v; paid are %v, and undone %v", r, err, paid, undone)
		}
	}
	return paid
}

func (s *paidShop) wantAllocated(item int64, want int) {
	s.Helper()
	entry, err := s.stock.Read(s.Context(), item)
	must(s, err)
	if row := s.sql(fmt.Sprint("SELECT coalesce(allocated, 0) FROM stock WHERE id = ", item)); row != fmt.Sprint(want) || entry.Allocated != want {
		s.Errorf("item %d has %s allocated in its row and %d in its entry, want %d", item, row, entry.Allocated, want)
	}
}

// Both sides sell, and SQL takes the last items behind a backlog. Exactly the stored holds are paid for, and the counter
// equals its holds.
func TestOnlyStoredSalesOfACounterArePaid(t *testing.T) {
	t.Parallel()
	for _, groups := range []int{1, 2} {
		t.Run(fmt.Sprint("groups=", groups), func(t *testing.T) {
			t.Parallel()
			s := openPaidShop(t, groups)
			var requests []stockRequest
			sell := func(n, bySQL int) {
				var buyers sync.WaitGroup
				defer buyers.Wait()
				for range n {
					r := stockRequest{ID: fmt.Sprintf("r%02d", len(requests)), Item: 1, Add: 1, Buyer: 1}
					requests = append(requests, r)
					buyers.Go(func() {
						if err := s.call(r); err != nil {
							t.Errorf("%+v: %v", r, err)
						}
					})
				}
				for range bySQL {
					s.sellBySQL(2)
				}
			}
			sell(30, 5)
			if paid := s.settle(requests); len(paid) != 30 {
				t.Fatalf("while the stock lasts, only %v are paid", paid)
			}
			s.pause(true)
			sell(30, 0)
			s.sellBySQL(38)
			s.pause(false)
			paid := s.settle(requests)
			if stored := s.sql("SELECT string_agg(request, ' ' ORDER BY request) FROM holds"); len(paid) != 42 || stored != strings.Join(paid, " ") {
				t.Errorf("paid are %v, and stored %s, want 42 of each", paid, stored)
			}
			if holds := s.sql("SELECT count(*) FROM holds"); holds != "100" {
				t.Errorf("the table has %s holds", holds)
			}
			s.wantAllocated(1, 100)
			if n, err := s.g.Count(t.Context(), "holds", nil); err != nil || n != 42 {
				t.Errorf("%d holds are in memory: %v", n, err)
			}
		})
	}
}

// A job can wait for an addition alone. Touch compares the columns of its row except the counters and their limits, and
// does not cover earlier additions.
func TestJobWaitsForAnAdditionOrATouch(t *testing.T) {
	t.Parallel()
	s := openPaidShop(t, 1)
	s.pause(true)
	requests := []stockRequest{
		{ID: "fits", Item: 1, Add: 5}, {ID: "too many", Item: 1, Add: 6}, {ID: "touch", Item: 1}, {ID: "last", Item: 1, Add: 5},
		{ID: "up", Item: 2, Add: 3}, {ID: "down", Item: 2, Add: -3},
		{ID: "touch of a changed row", Item: 3}, {ID: "after that", Item: 3, Add: 1},
		{ID: "addition to a deleted row", Item: 4, Add: 1}, {ID: "touch of a deleted row", Item: 4},
		{ID: "touch beyond the bound", Item: 5},
	}
	for _, r := range requests {
		must(t, s.call(r))
	}
	s.sql(`UPDATE stock SET allocated = allocated + 70, in_stock = 90 WHERE id = 1; UPDATE stock SET threshold = 5 WHERE id IN (2, 3);
		DELETE FROM stock WHERE id = 4; ALTER TABLE stock DROP CONSTRAINT stock_check; UPDATE stock SET allocated = 101 WHERE id = 5`)
	s.pause(false)
	if paid, want := s.settle(requests), []string{"after that", "down", "fits", "last", "touch", "touch beyond the bound", "up"}; !slices.Equal(paid, want) {
		t.Errorf("paid are %q, want %q", paid, want)
	}
	for item, want := range map[int64]int{1: 90, 2: 0, 3: 1, 5: 101} {
		s.wantAllocated(item, want)
	}
}
