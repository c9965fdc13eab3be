package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

type lot struct {
	ID    string `grid:"id,key"`
	Price int    `grid:"price"`
}

type bid struct {
	ID    string `grid:"id,key"`
	Price int    `grid:"price"`
}

// TestEveryBidderIsAnswered: hundreds of callers bid for one lot concurrently. Each raises the
// price by one or is told why not; none gets a conflict. A handler that panics fails only its own
// caller.
func TestEveryBidderIsAnswered(t *testing.T) {
	g, ctx := openGrid(t)
	lots, err := grid.OpenSpace[lot](ctx, g, "lots")
	if err != nil {
		t.Fatal(err)
	}
	bids, err := grid.OpenSpace[bid](ctx, g, "bids")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := lots.Write(ctx, lot{ID: "lot"}); err != nil {
		t.Fatal(err)
	}
	const limit = 300
	u := processingunit.New("auction")
	processingunit.Handle(u, "bid", func(_ context.Context, tx *grid.Txn, bidder int) (int, error) {
		l, err := grid.ReadIn[lot](tx, "lots", "lot")
		if err != nil {
			return 0, err
		}
		if l.Price == limit {
			return 0, processingunit.Refuse("closed")
		}
		l.Price++
		if err := grid.WriteIn(tx, "lots", l); err != nil {
			return 0, err
		}
		if bidder%10 == 3 {
			panic("a mistake")
		}
		return l.Price, grid.WriteIn(tx, "bids", bid{ID: fmt.Sprintf("{lot}%d", l.Price), Price: l.Price})
	})
	if err := u.Deploy(ctx, g); err != nil {
		t.Fatal(err)
	}
	const callers = 500
	var wg sync.WaitGroup
	prices, errs := make([]int, callers), make([]error, callers)
	for i := range callers {
		wg.Go(func() { prices[i], errs[i] = processingunit.Call[int](ctx, g, "auction", "bid", "lot", i) })
	}
	wg.Wait()
	by := map[int]int{}
	for i := range callers {
		refused, _ := errors.AsType[*grid.HandlerError](errs[i])
		switch {
		case errs[i] == nil:
			by[prices[i]]++
		case refused == nil:
			t.Errorf("caller %d: %v", i, errs[i])
		case strings.Contains(refused.Message, "panicked") != (i%10 == 3) && refused.Message != "closed":
			t.Errorf("caller %d: %v", i, errs[i])
		}
	}
	l, err := lots.Read(ctx, "lot")
	if err != nil || l.Price != limit || len(by) != limit {
		t.Fatalf("%+v, %v; %d prices", l, err, len(by))
	}
	for price, n := range by {
		if b, err := bids.Read(ctx, fmt.Sprintf("{lot}%d", price)); n != 1 || err != nil || b.Price != price {
			t.Errorf("price %d: %d times, %+v, %v", price, n, b, err)
		}
	}
}

// A handler that keeps its transaction by mistake cannot reach that of a later call through it.
func TestAKeptTransactionIsNobodyElses(t *testing.T) {
	g, ctx := openGrid(t)
	lots, err := grid.OpenSpace[lot](ctx, g, "lots")
	if err != nil {
		t.Fatal(err)
	}
	var kept *grid.Txn
	u := processingunit.New("auction")
	processingunit.Handle(u, "price", func(_ context.Context, tx *grid.Txn, price int) (bool, error) {
		err := grid.WriteIn(tx, "lots", lot{ID: "lot", Price: price})
		if kept != nil {
			_ = grid.WriteIn(kept, "lots", lot{ID: "lot", Price: -1})
		}
		kept = tx
		return true, err
	})
	if err := u.Deploy(ctx, g); err != nil {
		t.Fatal(err)
	}
	for price := range 100 {
		if _, err := processingunit.Call[bool](ctx, g, "auction", "price", "lot", price); err != nil {
			t.Fatal(err)
		}
		if l, err := lots.Read(ctx, "lot"); err != nil || l.Price != price {
			t.Fatalf("a price of %d is stored as %d: %v", price, l.Price, err)
		}
	}
}
