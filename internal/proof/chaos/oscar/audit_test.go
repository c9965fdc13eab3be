//go:build proof

package oscar

import (
	"fmt"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// shownFaults is how many orders an audit names when it fails.
const shownFaults = 10

// totals is the state of a sale that has settled.
type totals struct {
	InStock, Allocated         int
	Paid, Cancelled, ByOscar   int // orders in the table
	Charges                    int
	UndoneHolds, RejectedCalls int
}

// storedOrder is an order in the tables, with the sum of its lines.
type storedOrder struct {
	status   string
	quantity int
}

// audit lets the sale settle, and compares the tables with the grid, with what the buyers and Oscar were told, and with
// the provider's charges. It ends the test at a difference.
func (s *site) audit(t *testing.T, after string) totals {
	t.Helper()
	s.settle(t)
	sum, orders := s.readTables(t)
	undone := s.undoneHolds(t, &sum)
	charged := map[string]int{}
	for _, number := range s.provider.charges.Range {
		charged[number.(string)]++
		sum.Charges++
	}
	t.Logf("after %s: %+v", after, sum)

	if sum.Allocated > sum.InStock || sum.InStock != s.shop.delivered {
		t.Errorf("%d are allocated of %d in stock, and %d were delivered", sum.Allocated, sum.InStock, s.shop.delivered)
	}
	if sum.Allocated != sum.Paid+sum.ByOscar {
		t.Errorf("the counter is %d, but %d orders have an item", sum.Allocated, sum.Paid+sum.ByOscar)
	}
	if faults := s.compareOrders(orders, undone, charged); len(faults) > 0 {
		slices.Sort(faults)
		t.Errorf("%d faults, such as %q", len(faults), faults[:min(len(faults), shownFaults)])
	}
	s.compareGrid(t, sum)
	if t.Failed() {
		t.FailNow()
	}
	return sum
}

func (s *site) readTables(t *testing.T) (sum totals, orders map[string]storedOrder) {
	ctx := t.Context()
	conn, err := s.database.Connect(ctx, "postgres")
	labtest.Must(t, err)
	defer conn.Close(ctx)
	labtest.Must(t, conn.QueryRow(ctx, `SELECT num_in_stock, num_allocated FROM partner_stockrecord`).Scan(&sum.InStock, &sum.Allocated))
	rows, err := conn.Query(ctx, `SELECT o.number, o.status, coalesce(sum(l.quantity), 0)
		FROM order_order o LEFT JOIN order_line l ON l.order_id = o.id GROUP BY o.id`)
	labtest.Must(t, err)
	var (
		number string
		o      storedOrder
	)
	orders, byStatus := map[string]storedOrder{}, map[string]int{}
	_, err = pgx.ForEachRow(rows, []any{&number, &o.status, &o.quantity}, func() error {
		orders[number] = o
		byStatus[o.status]++
		return nil
	})
	labtest.Must(t, err)
	sum.Paid, sum.Cancelled, sum.ByOscar = byStatus[paid], byStatus[cancelled], byStatus[checkout]
	return sum, orders
}

// undoneHolds counts the rejections that the sale's function got, and returns the reasons of the holds by their numbers.
func (s *site) undoneHolds(t *testing.T, sum *totals) map[string]string {
	records, err := grid.OpenSpace[undoing](t.Context(), s.g, undoneSpace)
	labtest.Must(t, err)
	reasons := map[string]string{}
	for r, err := range records.Query(t.Context(), nil) {
		labtest.Must(t, err)
		if sum.RejectedCalls++; r.Method == hold.Name {
			sum.UndoneHolds++
			reasons[r.Number] = r.Reason
		}
	}
	return reasons
}

// compareOrders checks that each acknowledged order is either whole in the tables or reported as undone, that the tables
// have no other, and that exactly the paid ones were charged, once.
func (s *site) compareOrders(orders map[string]storedOrder, undone map[string]string, charged map[string]int) (faults []string) {
	want := map[string]storedOrder{}
	for _, number := range s.shop.sold {
		want[number] = storedOrder{checkout, 1}
	}
	for number, status := range s.buyers.promised.Range {
		if _, gone := undone[number.(string)]; !gone {
			want[number.(string)] = storedOrder{status.(string), 1}
		}
	}
	for number, o := range want {
		if orders[number] != o {
			faults = append(faults, fmt.Sprintf("%s is %v, want %v", number, orders[number], o))
		}
	}
	for number, o := range orders {
		if _, known := want[number]; !known {
			faults = append(faults, fmt.Sprintf("%s is %v, but was refused or undone: %s", number, o, undone[number]))
		}
		if o.status == paid && charged[number] == 0 {
			faults = append(faults, number+" is paid without a charge")
		}
	}
	for number, n := range charged {
		if n != 1 || orders[number].status != paid {
			faults = append(faults, fmt.Sprintf("%s has %d charges, and is %v", number, n, orders[number]))
		}
	}
	return faults
}

func (s *site) compareGrid(t *testing.T, sum totals) {
	entry, err := s.entry(t.Context())
	labtest.Must(t, err)
	if int(entry.Allocated) != sum.Allocated || int(entry.InStock) != sum.InStock {
		t.Errorf("the grid has allocated %d of %d, and the table %d of %d", entry.Allocated, entry.InStock, sum.Allocated, sum.InStock)
	}
	tables, err := s.g.VerifyReader(t.Context(), unitName)
	labtest.Must(t, err)
	for _, c := range tables {
		if c.Compared == 0 || c.Missing+c.Extra+c.Different+c.Changing > 0 {
			t.Errorf("reader verify: %+v", c)
		}
	}
}
