package live

import (
	"context"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// minBroadcastSubscribers is the number of subscriptions to a topic at which a broadcast is worth
// its two goroutines.
const minBroadcastSubscribers = 4

// topic holds everything that determines which events a subscription receives, how they are
// encoded, and when they are sent.
type topic struct {
	space                    space.ID
	template, where, args    string // as the client has written them; for a page, where is its key
	before, claims, elements bool
	batch                    time.Duration
	// pass is shared by all logins with the same password or token, until any user or rule changes.
	pass *access.Pass
}

// topicRegistry tracks the subscribers and the broadcast of each topic.
type topicRegistry struct {
	mu sync.Mutex
	by map[topic]*topicSubscribers
}

// topicSubscribers is the state of one topic. topicRegistry.mu guards it.
type topicSubscribers struct {
	size      int
	broadcast *broadcast // the most recently started one, or nil
}

// enter counts a subscription until leave is called. The last subscription's leave stops the
// broadcast and waits for it to end.
func (x *topicRegistry) enter(t topic) (leave func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	a := x.by[t]
	if a == nil {
		a = &topicSubscribers{}
		x.by[t] = a
	}
	a.size++
	return func() {
		x.mu.Lock()
		a.size--
		empty, b := a.size == 0, a.broadcast
		if empty {
			delete(x.by, t)
		}
		x.mu.Unlock()
		if empty && b != nil {
			b.stop()
			<-b.done
		}
	}
}

// broadcastFor returns the running broadcast for a subscription's topic. It returns nil if the
// topic has too few subscribers, or if no broadcast is running; in the second case it starts one at
// the subscription's position. It does not block. The caller holds the socket's mu.
func (x *topicRegistry) broadcastFor(s *subscription) *broadcast {
	x.mu.Lock()
	defer x.mu.Unlock()
	a := x.by[s.topic]
	// A watch keeps the rights that it started with. If the topic's pass is still current, the
	// subscription's watch and the broadcast's started with the same rights.
	if a == nil || a.size < minBroadcastSubscribers || s.c.who.Pass() != s.topic.pass {
		return nil
	}
	if a.broadcast != nil && !a.broadcast.finished() {
		return a.broadcast
	}
	opts := s.from
	if opts.From, opts.Now = s.watcher.Settled(), false; opts.From != "" {
		server, name := s.c.server, s.space
		a.broadcast = startBroadcast(access.With(server.ctx, s.c.who), s.topic, s.c.page, &server.limits, func(ctx context.Context) (*grid.Watcher, error) {
			return server.grid.Watch(ctx, name, opts)
		})
	}
	return nil // it is not ready yet
}
