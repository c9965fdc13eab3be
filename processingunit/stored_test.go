package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// lodging is a row, the request that makes it, and the job that bills it. The bills of one guest are a group.
type lodging struct {
	Room  string `grid:"room,key"`
	Guest string `grid:"guest"`
}

type invoice struct {
	Room  string `grid:"room,key"`
	Guest string `grid:"guest,group,routing"`
}

var (
	bookRoom = processingunit.Method[lodging, string]{Unit: "hotel", Name: "book"}
	billRoom = processingunit.Method[lodging, string]{Unit: "hotel", Name: "bill"}
)

// inn records what its jobs and its function for rejections have got.
type inn struct {
	mu  sync.Mutex
	got []string
}

func (h *inn) record(format string, args ...any) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.got = append(h.got, fmt.Sprintf(format, args...))
	return nil
}

// take lets the workers finish, and returns what they have got since the last call, in that order.
func (h *inn) take() (got []string) {
	time.Sleep(5 * time.Second)
	h.mu.Lock()
	defer h.mu.Unlock()
	got, h.got = h.got, nil
	return got
}

func (h *inn) unit() *processingunit.Unit {
	u := processingunit.New("hotel")
	bookings, bills := processingunit.Table[lodging](u, "bookings", processingunit.Shared), processingunit.Space[invoice](u, "bills")
	bookRoom.Handle(u, func(_ context.Context, tx *grid.Tx, b lodging) (string, error) {
		return b.Room, errors.Join(bills.In(tx).WriteAfterStored(invoice(b)), bookings.In(tx).Write(b))
	})
	billRoom.Handle(u, func(_ context.Context, tx *grid.Tx, b lodging) (string, error) {
		return b.Room, bills.In(tx).WriteAfterStored(invoice(b))
	})
	processingunit.Claim(u, bills, func(_ context.Context, job *processingunit.Job[invoice]) error {
		return h.record("bill %s %s", job.Value.Room, job.Value.Guest)
	}, processingunit.WorkOptions{})
	processingunit.OnRejected(u, "bookings", func(_ context.Context, _ *grid.Tx, r processingunit.Rejection) error {
		var b lodging
		return errors.Join(grid.Unmarshal(r.Request, &b), h.record("rejected %s.%s %s %v", r.Unit, r.Method, r.RequestID, b))
	}, processingunit.WorkOptions{})
	return u
}

// Without a database a job is ready at once, but still needs a write to a table.
func TestJobAfterStoredWithoutADatabase(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var h inn
		c.Deploy(h.unit)
		must(bookRoom.Call(t.Context(), c.Dial(), lodging{"1", "ann"}))
		if _, err := billRoom.Call(t.Context(), c.Dial(), lodging{"2", "ann"}); err == nil || !strings.Contains(err.Error(), "its transaction writes none") {
			t.Errorf("a job without a row gets %v", err)
		}
		if got := h.take(); !slices.Equal(got, []string{"bill 1 ann"}) {
			t.Errorf("the unit has got %q", got)
		}
	})
}

// While a test has paused the tables, jobs wait, and hold up the later ones of their groups. A
// rejection undoes the entries and jobs of its transaction and of those that rest on it, and their requests.
func TestGridtestRejectsATransaction(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var h inn
		c.Deploy(h.unit)
		ctx, g := t.Context(), c.Dial()
		bookings, bills := must(grid.OpenSpace[lodging](ctx, g, "bookings")), must(grid.OpenSpace[invoice](ctx, g, "bills"))
		must(bookings.Write(ctx, lodging{"1", "office"}))
		c.PauseTables()
		requests := []lodging{{"1", "ann"}, {"2", "bob"}, {"1", "cat"}, {"3", "bob"}}
		for i, b := range requests {
			must(bookRoom.CallOnce(ctx, g, fmt.Sprint("r", i), b))
		}
		must(bills.Write(ctx, invoice{"bar", "bob"}))
		if got := h.take(); got != nil {
			t.Errorf("while the tables are paused, the unit has got %q", got)
		}

		c.Reject("bookings", "1")
		if got := slices.Sorted(slices.Values(h.take())); !slices.Equal(got, []string{"rejected hotel.book r0 {1 ann}", "rejected hotel.book r2 {1 cat}"}) {
			t.Errorf("after the rejection, the unit has got %q", got)
		}
		if b := must(bookings.Read(ctx, "1")); b.Guest != "office" {
			t.Errorf("the entry is %+v", b)
		}
		for i, b := range requests {
			if _, err := bookRoom.CallOnce(ctx, g, fmt.Sprint("r", i), b); errors.Is(err, processingunit.ErrUndone) != (b.Room == "1") {
				t.Errorf("a repeat of %v gets %v", b, err)
			}
		}

		c.ResumeTables()
		if got := h.take(); !slices.Equal(got, []string{"bill 2 bob", "bill 3 bob", "bill bar bob"}) {
			t.Errorf("in the end, the unit has got %q", got)
		}
	})
}

// A rejection spares the other additions to a counter, and the updates that follow an addition.
func TestGridtestRejectsAnAddition(t *testing.T) {
	type floor struct {
		ID    int    `grid:"id,key"`
		Taken int    `grid:"taken"`
		Note  string `grid:"note"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("hotel")
			processingunit.TableWith[floor](u, "floors", processingunit.Shared, processingunit.TableOptions{Counters: []string{"taken"}})
			return u
		})
		ctx, g := t.Context(), c.Member(0)
		floors := must(grid.OpenSpace[floor](ctx, g, "floors"))
		must(floors.Write(ctx, floor{1, 100, "new"}))
		c.PauseTables()
		for _, parts := range [][]grid.ChangePart{
			{grid.Add("taken", 1)}, {grid.Add("taken", 2), grid.Set("note", "wet")}, {grid.Add("taken", 4)},
			{grid.Add("taken", 8), grid.Set("note", "dry")}, {grid.Add("taken", 16)},
		} {
			if err := g.Transact(ctx, func(tx *grid.Tx) error {
				_, err := floors.In(tx).Change(1, parts...)
				return err
			}); err != nil {
				t.Fatal(err)
			}
		}
		for _, want := range []floor{{1, 130, "dry"}, {1, 120, "new"}, {1, 116, "new"}, {1, 100, "new"}} {
			c.Reject("floors", 1)
			if got := must(floors.Read(ctx, 1)); got != want {
				t.Errorf("the entry is %+v, want %+v", got, want)
			}
		}
	})
}
