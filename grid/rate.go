package grid

import (
	"cmp"
	"context"
	"fmt"
	"math/bits"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// maxRateWindow limits the time in which a limit refills, far below an overflow of the clock.
const maxRateWindow = 10 * 366 * 24 * time.Hour

// Rate is a rate limit: a token bucket that holds Burst tokens and gains Count of them, evenly, in
// each period of Per.
type Rate struct {
	Count int
	Per   time.Duration
	Burst int // 0 means Count
}

// Allowance is the answer of [Grid.Allow].
type Allowance struct {
	Allowed   bool
	Remaining int // tokens that are left
	// RetryAfter is how long a refused request must wait until there are enough tokens. Others may
	// take them first. It is 0 if the request is allowed.
	RetryAfter time.Duration
	ResetAfter time.Duration // until the bucket is full again
}

// Allow takes n tokens from the rate limit of a key, if it has that many. A refused request takes
// none, and n = 0 only reports the state. An n above the burst is ErrInvalid. All callers of a key
// should pass the same rate.
//
// The decision is one operation on the leader of the key, by the generic cell rate algorithm (GCRA)
// on the partition's clock. So callers never conflict, and their clocks do not matter. A key has no
// state once its bucket is full. Allow needs a grid at level 10 and, in a secured grid, the right
// write:spacegrid.rates, or that right for a prefix of the key.
func (g *Grid) Allow(ctx context.Context, key string, r Rate, n int) (Allowance, error) {
	if g == nil {
		return Allowance{}, errNoGrid
	}
	interval, err := r.interval(n)
	if err != nil {
		return Allowance{}, err
	}
	if err := g.needLevel(ctx, space.LevelStructures, "a rate limit"); err != nil {
		return Allowance{}, err
	}
	id, err := g.openOnUse(ctx, access.RateSpace, access.RateDefinition)
	if err != nil {
		return Allowance{}, err
	}
	cost, window := interval*time.Duration(n), interval*time.Duration(cmp.Or(r.Burst, r.Count))
	arg := msgp.AppendInt(msgp.AppendInt(msgp.AppendArrayHeader(nil, 2), int64(cost)), int64(window))
	result, err := g.do(ctx, space.Op{
		Code: space.OpChange, Space: id, Key: []byte(key), Mutations: []space.Mutation{{Code: space.MutThrottle, Arg: arg}},
	})
	if err != nil {
		return Allowance{}, err
	}
	backlog, _, err := msgp.ReadInt(result.Entries[0].Value)
	if err != nil {
		return Allowance{}, fmt.Errorf("%w: the answer of a rate limit: %w", ErrIndeterminate, err)
	}
	a := Allowance{Allowed: result.Count > 0, ResetAfter: time.Duration(backlog)}
	a.Remaining = int(max(window-a.ResetAfter, 0) / interval)
	if !a.Allowed {
		a.RetryAfter = a.ResetAfter + cost - window
	}
	return a, nil
}

// interval validates a request for n tokens, and returns the time in which the bucket gains one.
// That is rounded up to a nanosecond, so that the rate is never exceeded.
func (r Rate) interval(n int) (time.Duration, error) {
	refuse := func(hint string) (time.Duration, error) {
		detail := fmt.Sprintf("a request for %d tokens at a rate of %d per %v with a burst of %d", n, r.Count, r.Per, cmp.Or(r.Burst, r.Count))
		return 0, &space.Error{Code: space.CodeInvalid, Detail: detail, Hint: hint}
	}
	if r.Count <= 0 || r.Per <= 0 || r.Burst < 0 {
		return refuse("the count, the period and the burst must be positive")
	}
	burst, interval := cmp.Or(r.Burst, r.Count), (r.Per-1)/time.Duration(r.Count)+1
	if n < 0 || n > burst {
		return refuse("a request takes from 0 tokens up to the burst")
	}
	if high, window := bits.Mul64(uint64(interval), uint64(burst)); high != 0 || window > uint64(maxRateWindow) {
		return refuse("the burst must refill within ten years")
	}
	return interval, nil
}
