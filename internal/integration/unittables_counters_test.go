package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

const stockSchema = `
CREATE TABLE stock (id bigint PRIMARY KEY, in_stock int, allocated int, threshold int);
CREATE TABLE buyers (id bigint PRIMARY KEY);
CREATE TABLE holds (id bigserial PRIMARY KEY, item bigint, buyer bigint REFERENCES buyers);
INSERT INTO stock SELECT n, 100 FROM generate_series(1, 5) n;
INSERT INTO buyers VALUES (1), (2)`

type stockRecord struct {
	ID        int64 `grid:"id,key"`
	InStock   int   `grid:"in_stock"`
	Allocated int   `grid:"allocated"`
}

type stockHold struct {
	ID    int64 `grid:"id,key,auto"`
	Item  int64 `grid:"item"`
	Buyer int64 `grid:"buyer"`
}

// undoneHold is what the unit keeps of a rejection.
type undoneHold struct {
	ID   string `grid:"id,key"`
	Note string `grid:"note"`
}

type stockShop struct {
	*processingunit.Unit
	stock  *grid.Space[stockRecord]
	holds  *grid.Space[stockHold]
	undone *grid.Space[undoneHold]
}

func newStockShop(o processingunit.TableOptions) *stockShop {
	u := processingunit.New("shop")
	s := &stockShop{
		u, processingunit.TableWith[stockRecord](u, "stock", processingunit.Shared, o),
		processingunit.Table[stockHold](u, "holds", processingunit.GridOwns), processingunit.Space[undoneHold](u, "undone"),
	}
	processingunit.OnRejected(u, "stock", func(_ context.Context, tx *grid.Tx, r processingunit.Rejection) error {
		return s.undone.In(tx).Write(undoneHold{r.ID, fmt.Sprintf("%s: %s", r.Writes[0].Key, r.Reason)})
	}, processingunit.WorkOptions{})
	return s
}

func (s *stockShop) hold(ctx context.Context, item, buyer int64, times int) (err error) {
	for i := 0; i < times && err == nil; i++ {
		err = s.Grid().Transact(ctx, func(tx *grid.Tx) error {
			if _, err := s.stock.In(tx).Change(item, grid.Add("allocated", 1)); err != nil {
				return err
			}
			return s.holds.In(tx).Insert(&stockHold{Item: item, Buyer: buyer})
		})
	}
	return err
}

// A unit declares a counter with a bound. Behind a backlog, SQL sells, changes another column, cuts the stock and deletes a
// buyer. Only the holds beyond the stock and the one of that buyer are undone. A rollback keeps the declaration.
func TestAUnitSharesACounter(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	s.sql(stockSchema)
	g, u := s.open(), newStockShop(processingunit.TableOptions{Counters: []string{"allocated"}, Bounds: []string{"allocated <= in_stock"}})
	must(t, u.Deploy(ctx, g))
	settle := func() {
		must(t, g.AlterSink(ctx, "shop", grid.SinkAlteration{Paused: new(false)}))
		must(t, errors.Join(g.FlushSink(ctx, "shop"), g.WaitReader(ctx, "shop")))
	}
	s.pause(g)
	must(t, errors.Join(u.hold(ctx, 1, 1, 20), u.hold(ctx, 2, 1, 10), u.hold(ctx, 3, 1, 12), u.hold(ctx, 4, 2, 1), u.hold(ctx, 4, 1, 10)))
	s.sql(`UPDATE stock SET allocated = coalesce(allocated, 0) + 80 WHERE id = 1; UPDATE stock SET threshold = 5 WHERE id = 2;
		UPDATE stock SET in_stock = 10 WHERE id = 3; DELETE FROM buyers WHERE id = 2`)
	s.await("SQL's sales in the entry", func() bool {
		r, err := u.stock.Read(ctx, 1)
		return err == nil && r.Allocated == 100
	})
	if err := u.hold(ctx, 1, 1, 1); !errors.Is(err, grid.ErrCheck) {
		t.Errorf("a hold beyond the stock, while the sink is behind: %v", err)
	}
	settle()
	const sums = "SELECT string_agg(allocated || '/' || (SELECT count(*) FROM holds WHERE item = stock.id), ' ' ORDER BY id) FROM stock"
	if got := s.sql(sums); got != "100/20 10/10 10/10 10/10" {
		t.Errorf("the counters and their holds are %s", got)
	}
	var notes []string
	s.await("three rejections", func() bool {
		notes = nil
		for h, err := range u.undone.Query(ctx, grid.Template{}) {
			must(t, err)
			notes = append(notes, h.Note)
		}
		return len(notes) >= 3
	})
	slices.Sort(notes)
	if len(notes) != 3 || !strings.HasSuffix(notes[1], "the bound allocated <= in_stock") || !strings.HasPrefix(notes[2], "4: ") {
		t.Errorf("undone: %q", notes)
	}

	u.Drain()
	worker, err := grid.Dial(ctx, s.config.Listen)
	must(t, err)
	defer worker.Close()
	earlier := newStockShop(processingunit.TableOptions{})
	must(t, earlier.DeployWorkers(ctx, worker))
	if err := earlier.hold(ctx, 3, 1, 1); !errors.Is(err, grid.ErrCheck) {
		t.Errorf("a hold beyond the stock, after a rollback: %v", err)
	}
}
