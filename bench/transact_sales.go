package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// initialStock is more than any cell can sell of one item.
	initialStock = 1_000_000_000
	// settleTimeout is how long sales with an unknown outcome may still take effect after a cell.
	settleTimeout = 15 * time.Second
	settlePause   = 250 * time.Millisecond
)

// shop is a system that sells, used in one way. Only the tills are used concurrently.
type shop interface {
	// stock creates the catalog, with initialStock of each item and no orders.
	stock(ctx context.Context, keys saleKeys) error
	// till connects one caller.
	till(ctx context.Context, caller int) (till, error)
	// audit reads the stock and the orders.
	audit(ctx context.Context) (*salesAudit, error)
	// empty removes the stock and the orders.
	empty(ctx context.Context) error
}

// till makes the sales of one caller.
type till struct {
	sell  func(ctx context.Context, items []int, order string) error
	close func() error // may be nil
}

// saleKeys names the entries of a shape in a layout. In one partition, the keys of a sale share a
// hash tag: that of its item, or a common one if a sale has several items.
type saleKeys struct {
	saleShape
	layout string // empty for a baseline
}

func (k saleKeys) tag(item int) string {
	switch {
	case k.layout != layoutOne:
		return ""
	case k.cart > 1:
		return "{shop}"
	}
	return "{" + strconv.Itoa(item) + "}"
}

func (k saleKeys) item(item int) string { return k.tag(item) + "item:" + strconv.Itoa(item) }

func (k saleKeys) order(items []int, order string) string {
	return k.tag(items[0]) + "order:" + order
}

// orderLines is the content of an order: its items, separated by commas.
func orderLines(items []int) string {
	b := make([]byte, 0, 16)
	for _, item := range items {
		b = append(strconv.AppendInt(b, int64(item), 10), ',')
	}
	return string(b[:len(b)-1])
}

// saleCounts counts the sales of one run, including those of its warm-up.
type saleCounts struct {
	sold, failed atomic.Int64
	failure      atomic.Pointer[string] // the first one
}

// dial returns buyers at a shop.
func (c *saleCounts) dial(s shop, keys saleKeys, seed uint64) Dial {
	return func(ctx context.Context, caller int) (Client, error) {
		t, err := s.till(ctx, caller)
		return &buyer{till: t, shape: keys.saleShape, counts: c, name: strconv.Itoa(caller) + "-", rand: rand.New(rand.NewPCG(seed, uint64(caller)))}, err
	}
}

// buyer is one caller. The items of its carts are in random order, so two carts can take the same
// items in opposite order.
type buyer struct {
	till   till
	shape  saleShape
	counts *saleCounts
	name   string
	rand   *rand.Rand
	orders int
	items  []int
}

// Do makes one sale.
func (b *buyer) Do(ctx context.Context, _ []Op) (Outcome, error) {
	for b.items = b.items[:0]; len(b.items) < b.shape.cart; {
		if item := b.rand.IntN(b.shape.catalog); !slices.Contains(b.items, item) {
			b.items = append(b.items, item)
		}
	}
	b.orders++
	err := b.till.sell(ctx, b.items, b.name+strconv.Itoa(b.orders))
	switch {
	case err == nil:
		b.counts.sold.Add(1)
		return Outcome{}, nil
	case ctx.Err() != nil:
		return Outcome{}, context.Cause(ctx)
	}
	if b.counts.failed.Add(1) == 1 {
		b.counts.failure.Store(new(err.Error()))
	}
	return Outcome{Failed: 1}, nil
}

// Close closes the buyer's connection, if it has one.
func (b *buyer) Close() error {
	if b.till.close == nil {
		return nil
	}
	return b.till.close()
}

// salesAudit is what a shop holds after a run.
type salesAudit struct {
	left    []int64 // the stock, by item
	ordered []int64 // in how many orders each item is
	orders  int64
	// stockOnly is set for the baseline that writes no orders.
	stockOnly bool
}

func newSalesAudit(catalog int) *salesAudit {
	return &salesAudit{left: make([]int64, catalog), ordered: make([]int64, catalog)}
}

// setStock records what is left of an item.
func (a *salesAudit) setStock(item, left int64) error {
	if item < 0 || item >= int64(len(a.left)) {
		return fmt.Errorf("bench: a stock of item %d, which is not in the catalog", item)
	}
	a.left[item] = left
	return nil
}

// addOrder counts an order, given as by orderLines.
func (a *salesAudit) addOrder(lines string) error {
	a.orders++
	for line := range strings.SplitSeq(lines, ",") {
		item, err := strconv.Atoi(line)
		if err != nil || item < 0 || item >= len(a.ordered) {
			return fmt.Errorf("bench: an order of %q, which no caller has made", lines)
		}
		a.ordered[item]++
	}
	return nil
}

// check verifies that every sale took effect whole or not at all, and that every acknowledged sale
// took effect once. Up to unknown further sales may have taken effect.
func (a *salesAudit) check(acknowledged, unknown int64) error {
	sales := a.orders
	for item, left := range a.left {
		if a.stockOnly {
			sales += initialStock - left
		} else if initialStock-left != a.ordered[item] {
			return fmt.Errorf("bench: the stock of item %d fell by %d, but it is in %d orders", item, initialStock-left, a.ordered[item])
		}
	}
	if sales < acknowledged || sales > acknowledged+unknown {
		return fmt.Errorf("bench: %d sales took effect, but %d were acknowledged and %d failed", sales, acknowledged, unknown)
	}
	return nil
}

// verifySales audits a shop.
func verifySales(ctx context.Context, s shop, acknowledged, unknown int64) error {
	return settle(ctx, unknown > 0, func() error {
		a, err := s.audit(ctx)
		if err != nil {
			return err
		}
		return a.check(acknowledged, unknown)
	})
}

// settle runs a check. A transaction that got no answer may commit during the check, so if some are
// pending, an error is final only after settleTimeout.
func settle(ctx context.Context, pending bool, check func() error) error {
	for deadline := time.Now().Add(settleTimeout); ; backoff.Pause(ctx, settlePause) {
		if err := check(); err == nil || !pending || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
}
