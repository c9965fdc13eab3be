package shop

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness"
	"github.com/spacegrid/spacegrid/examples/shop/webshop"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// maxViolations limits the findings that a proof lists.
const maxViolations = 10

// books is what the grid or a store holds of the shop.
type books struct {
	orders map[webshop.Order]bool
	visits int
}

// readBooks reads the books through a function that returns all entries of a space.
func (r *rig) readBooks(read func(space string) (map[string]lab.StoredEntry, error)) (books, error) {
	b := books{orders: map[webshop.Order]bool{}}
	err := eachValue(read, "orders", func(o webshop.Order) { b.orders[o] = true })
	counters := "visits"
	if r.sale {
		counters = "sales" // there, every visit is a sale
	}
	if err == nil {
		err = eachValue(read, counters, func(c webshop.Counter) { b.visits += c.Count })
	}
	return b, err
}

func eachValue[T any](read func(string) (map[string]lab.StoredEntry, error), space string, fn func(T)) error {
	entries, err := read(space)
	for _, e := range entries {
		var v T
		if err := grid.Unmarshal(e.Value, &v); err != nil {
			return err
		}
		fn(v)
	}
	return err
}

// proof compares what callers were told with the books.
type proof struct {
	Answered   int      `json:"answered"`
	Failed     int      `json:"failed"`  // without effect
	Unclear    int      `json:"unclear"` // with or without effect
	Receipts   int      `json:"receipts"`
	Orders     int      `json:"orders"` // in the grid
	Visits     int      `json:"visits"` // the sum of the grid's counters
	Stores     int      `json:"stores_that_agree"`
	Violations []string `json:"violations,omitempty"` // the first few

	grid books
}

func (p *proof) violatef(format string, args ...any) {
	if len(p.Violations) < maxViolations {
		p.Violations = append(p.Violations, fmt.Sprintf(format, args...))
	}
}

// judge checks that the grid has every receipt, no other orders than those of unclear calls, no buyer
// twice, and a count of visits between the answered calls and those plus the unclear ones.
func judge(calls []call, b books) *proof {
	p := &proof{Orders: len(b.orders), Visits: b.visits, grid: b}
	mayOrder := map[string]bool{}
	for _, c := range calls {
		switch {
		case c.unclear():
			p.Unclear++
			mayOrder[c.Buyer] = true
		case c.err != nil:
			p.Failed++
		case c.Buyer == "":
			p.Answered++
		default:
			p.Answered, p.Receipts, mayOrder[c.Buyer] = p.Answered+1, p.Receipts+1, true
			if o := c.page.Order; o == nil || o.Buyer != c.Buyer || !b.orders[*o] {
				p.violatef("the order of %s is lost: the receipt says %+v", c.Buyer, o)
			}
		}
	}
	for o := range b.orders {
		if !mayOrder[o.Buyer] {
			p.violatef("order %+v is doubled, or its buyer was told that nothing had happened", o)
		}
		delete(mayOrder, o.Buyer)
	}
	if b.visits < p.Answered || b.visits > p.Answered+p.Unclear {
		p.violatef("%d visits are counted, for %d answers and %d unclear calls", b.visits, p.Answered, p.Unclear)
	}
	return p
}

// compareStore checks that a store holds what the grid does.
func (p *proof) compareStore(name string, b books) {
	if !maps.Equal(b.orders, p.grid.orders) || b.visits != p.grid.visits {
		p.violatef("the store of %s differs from the grid: it has %d orders and %d visits", name, len(b.orders), b.visits)
		return
	}
	p.Stores++
}

// prove judges the calls by the grid. It then stops all processes, and compares the members' stores.
func (r *rig) prove(ctx context.Context, calls []call) (*proof, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	var p *proof
	// Eventual writes commit after their calls are answered, so wait until the count is plausible and steady.
	err := lab.Poll(ctx, patience, "the visits are committed", func(ctx context.Context) error {
		b, err := r.readBooks(func(space string) (map[string]lab.StoredEntry, error) {
			return harness.ReadGrid(ctx, r.grid, space)
		})
		if err != nil {
			return err
		}
		before := p
		if p = judge(calls, b); before == nil || before.Visits != p.Visits || p.Visits < p.Answered {
			time.Sleep(500 * time.Millisecond)
			return fmt.Errorf("%d are counted", p.Visits)
		}
		return nil
	})
	if p == nil { // otherwise a missing visit is among the violations
		return nil, err
	}
	for _, sink := range r.grid.Sinks() {
		if err := r.grid.FlushSink(ctx, sink.Name); err != nil {
			return nil, err
		}
	}
	if err := r.stopProvisioner(syscall.SIGTERM); err != nil {
		return nil, err
	}
	for i := range members {
		name := fmt.Sprint("m", i+1)
		content, err := lab.StoreContent(ctx, filepath.Join(r.dir, "data", name, "store"), r.grid.Partitions())
		if err != nil {
			return nil, err
		}
		b, err := r.readBooks(func(space string) (map[string]lab.StoredEntry, error) { return content[space], nil })
		if err != nil {
			return nil, err
		}
		p.compareStore(name, b)
	}
	return p, nil
}
