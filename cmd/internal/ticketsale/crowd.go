package ticketsale

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	// presaleRate is how many buyers arrive each second before the burst.
	presaleRate = 10
	// sellTimeout bounds one request. It is longer than any failover.
	sellTimeout = 8 * time.Second
	// maxTickets is the most that one buyer wants.
	maxTickets = 6
	// maxTries bounds how often one buyer asks before giving up.
	maxTries = 40
	// seatDraws skews the choice towards the best seats: a buyer draws so many
	// free seats, and asks for the best of them.
	seatDraws = 3
	// seatMapInterval is how often the seat map is refreshed. Buyers who choose
	// from a stale map compete for the same seats.
	seatMapInterval = 150 * time.Millisecond
)

// seatMap is what the buyers choose from: the seats that are free as far as
// any of them knows, the best first.
type seatMap struct {
	seats []string
	taken []atomic.Bool
	free  atomic.Pointer[[]int32]
}

func newSeatMap(seats []string) *seatMap {
	m := &seatMap{seats: seats, taken: make([]atomic.Bool, len(seats))}
	m.refresh()
	return m
}

// refresh rebuilds the list of free seats, and returns how many seats are free.
func (m *seatMap) refresh() int {
	free := make([]int32, 0, len(m.seats))
	for i := range m.taken {
		if !m.taken[i].Load() {
			free = append(free, int32(i))
		}
	}
	m.free.Store(&free)
	return len(free)
}

// remaining returns how many seats are free once sold of them have receipts. The buyers' list lags by up to
// seatMapInterval, so it counts the marks. A buyer marks a seat only after its receipt, so the receipts limit the count.
func (m *seatMap) remaining(sold int) int {
	free := 0
	for i := range m.taken {
		if !m.taken[i].Load() {
			free++
		}
	}
	return max(0, min(free, len(m.seats)-sold))
}

// pick chooses a seat, -1 if none is free.
func (m *seatMap) pick(r *rand.Rand) int {
	free := *m.free.Load()
	if len(free) == 0 {
		return -1
	}
	best := r.IntN(len(free))
	for range seatDraws - 1 {
		best = min(best, r.IntN(len(free)))
	}
	return int(free[best])
}

// crowd is an open-loop load: buyers arrive on schedule, whether or not earlier ones have their answers.
type crowd struct {
	seats   *seatMap
	ledger  *ledger
	clients []*grid.Grid // the buyers' connections
	seed    uint64

	arrived atomic.Int64
	waiting atomic.Int64
	buying  sync.WaitGroup
}

// arrive lets n buyers come over a time, at random moments with even density, and
// returns when the last one has come or ctx ends. The first buyer's number is
// first.
func (c *crowd) arrive(ctx context.Context, first, n int, over time.Duration) {
	r := rand.New(rand.NewPCG(c.seed, uint64(first)))
	start := time.Now()
	due := time.Duration(0)
	for i := range n {
		// Exponential pauses make the arrivals a Poisson process.
		due += time.Duration(r.ExpFloat64() * float64(over) / float64(n))
		at := start.Add(due)
		if wait := time.Until(at); wait > 0 {
			select {
			case <-time.After(wait):
			case <-ctx.Done():
				return
			}
		}
		if ctx.Err() != nil || len(*c.seats.free.Load()) == 0 {
			return
		}
		c.arrived.Add(1)
		c.waiting.Add(1)
		c.buying.Go(func() {
			defer c.waiting.Add(-1)
			c.buy(ctx, first+i, at)
		})
	}
}

// buy is one buyer, who wants some tickets and asks for other seats when the
// chosen ones are sold.
func (c *crowd) buy(ctx context.Context, number int, asked time.Time) {
	r := rand.New(rand.NewPCG(c.seed, 1<<32+uint64(number)))
	buyer := fmt.Sprintf("buyer-%06d", number)
	client := c.clients[number%len(c.clients)]
	wanted := 1 + r.IntN(maxTickets)
	for range maxTries {
		i := c.seats.pick(r)
		if i < 0 || wanted == 0 || ctx.Err() != nil {
			return
		}
		got, taken := c.ask(ctx, client, order{c.seats.seats[i], buyer}, asked)
		if got {
			wanted--
		}
		if taken {
			c.seats.taken[i].Store(true)
		}
		asked = time.Now()
	}
}

// ask sends one request and records its outcome. It reports whether the seat
// is the buyer's, and whether it is to be taken off the map.
func (c *crowd) ask(ctx context.Context, client *grid.Grid, want order, asked time.Time) (got, taken bool) {
	ctx, cancel := context.WithTimeout(ctx, sellTimeout)
	defer cancel()
	answer, err := processingunit.Call[sold](ctx, client, officeUnit, sellHandler, want.seat, sell{Seat: want.seat, Buyer: want.buyer})
	now := time.Now()
	switch {
	case err == nil && (answer.Seat != want.seat || answer.Buyer != want.buyer):
		c.ledger.unknownOutcome(want, fmt.Errorf("%s asked for %s and got a receipt of %s for %s", want.buyer, want.seat, answer.Buyer, answer.Seat))
		return false, true
	case err == nil:
		c.ledger.sold(want, asked, now)
		return true, true
	case isSoldOut(err, want.seat):
		c.ledger.refusal(asked, now)
		return false, true
	case hadNoEffect(err):
		c.ledger.failure(err)
		return false, false
	}
	c.ledger.unknownOutcome(want, err)
	return false, true
}

func isSoldOut(err error, id string) bool {
	var refusal *grid.HandlerError
	return errors.As(err, &refusal) && refusal.Message == soldOut(id)
}

// hadNoEffect reports whether an error promises that nothing has changed. The verdict
// checks that: if the buyer has the seat nevertheless, it is a phantom sale.
func hadNoEffect(err error) bool {
	var refusal *grid.HandlerError
	var refused *space.Error
	return !errors.Is(err, grid.ErrIndeterminate) &&
		(errors.Is(err, grid.ErrUnavailable) || errors.Is(err, grid.ErrUnknownHandler) || errors.As(err, &refusal) || errors.As(err, &refused))
}
