package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

const (
	// burstWeight is the frequency of bursts, relative to the weights of the kinds.
	burstWeight = 2
	// In a burst, burstCallers each send burstRequests, one after the other. A queue opens only after
	// a conflict, so the first requests open it and the later ones are batched.
	burstCallers  = 4
	burstRequests = 3
	// One more caller observes them with this many plain reads and pops, of which one in popPeriod is a pop.
	observerRequests = 24
	popPeriod        = 6
	// One burst in killPeriod ends with the death of its client, at most killDelay after it began.
	killPeriod = 12
	killDelay  = 150 * time.Millisecond
)

// CallerKiller is a Place that can end a client as SIGKILL would.
type CallerKiller interface {
	// Kill cuts all connections of a handle from Dial, and lets it make no new ones.
	Kill(g *grid.Grid)
}

// burst sends requests on the hot keys from several callers. They share the client's handle, and
// each has its own connection to the Redis port of the client's member. Most requests are of one
// kind, so that they meet in one queue.
func (a *Atomicity) burst(ctx context.Context, c *client, hot []*requestKind) {
	g := c.connected(ctx)
	if g == nil {
		return
	}
	usual := hot[c.rand.IntN(len(hot))]
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var callers sync.WaitGroup
	for i := range burstCallers + 1 {
		caller := &client{
			crew: c.crew, id: c.id, label: fmt.Sprintf("%s/%d", c.name(), i), home: c.member, member: c.member,
			rand: rand.New(rand.NewPCG(c.rand.Uint64(), 0)), doors: map[string]*doorConn{},
		}
		callers.Go(func() {
			if i == burstCallers {
				a.observe(ctx, caller)
				return
			}
			for n := 0; n < burstRequests && ctx.Err() == nil; n++ {
				k := usual
				if caller.rand.IntN(4) == 0 {
					k = hot[caller.rand.IntN(len(hot))]
				}
				caller.g = g
				a.send(ctx, caller, k)
			}
			caller.g = nil // the client keeps it
			caller.close()
		})
	}
	if killer, ok := c.place.(CallerKiller); ok && c.rand.IntN(killPeriod) == 0 {
		pause(ctx, time.Duration(c.rand.Int64N(int64(killDelay))))
		killer.Kill(g)
		stop()
		c.close()
	}
	callers.Wait()
	c.life++ // the callers of the next burst have other names
	c.next = c.next.Add((burstCallers*burstRequests - 1) * c.every)
}

// observe sends plain reads and pops without a pause, so that two of them can fall between the
// partitions of one commit. It stops at the first that gets no answer.
func (a *Atomicity) observe(ctx context.Context, c *client) {
	defer c.close()
	for n := 0; n < observerRequests && ctx.Err() == nil && c.life == 0; n++ {
		k := &hotReadKind
		if n%popPeriod == 0 && popKind.level <= a.level {
			k = &popKind
		}
		a.send(ctx, c, k)
	}
}
