package surge

import (
	"context"
	"sync/atomic"
	"time"
)

// limited returns the control of a surge: g behind a plain limit on the requests in flight. A request over the limit
// counts as refused. Over a socket it is replaced by a ping, which is the least that a refusal could cost the server.
func (g *generator) limited(limit int) *generator {
	inFlight := new(atomic.Int64)
	return &generator{ids: g.ids, newCaller: func(i int) caller {
		return limitedCaller{caller: g.newCaller(i), inFlight: inFlight, limit: int64(limit)}
	}}
}

type limitedCaller struct {
	caller
	inFlight *atomic.Int64 // of all callers
	limit    int64
}

func (c limitedCaller) call(ctx context.Context, id int, deadline time.Time) reply {
	if c.inFlight.Add(1) <= c.limit {
		defer c.inFlight.Add(-1)
		return c.caller.call(ctx, id, deadline)
	}
	c.inFlight.Add(-1)
	if r := c.ping(ctx, deadline); r.outcome != succeeded {
		return r
	}
	return reply{outcome: refused}
}
