package web

import (
	"context"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/access"
)

// minBroadcastSubscribers is how many subscriptions to one topic make a broadcast worth its two goroutines.
const minBroadcastSubscribers = 4

// topic is all that decides which events a subscription gets, what they look like, and when.
type topic struct {
	space                 space.ID
	template, where, args string // as the client has written them
	before, claims        bool
	batch                 time.Duration
	// pass is the same for all who have shown one password or token, until any user or rule changes.
	pass *access.Pass
}

// topicRegistry knows who subscribes to what.
type topicRegistry struct {
	mu sync.Mutex
	by map[topic]*topicSubscribers
}

// topicSubscribers is the subscriptions to one topic. The lock of topics guards it.
type topicSubscribers struct {
	size      int
	broadcast *broadcast // nil, or the one that was begun last
}

// enter counts a subscription until leave is called. For the last one that waits for the end of
// the broadcast.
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

// broadcastFor returns the broadcast of a subscription's topic, and begins one where the
// subscription stands if there is none; nil if too few would listen. It does not block. The
// caller holds the socket's mu.
func (x *topicRegistry) broadcastFor(s *subscription) *broadcast {
	x.mu.Lock()
	defer x.mu.Unlock()
	a := x.by[s.topic]
	// A watch sees what its rights allowed when it began. With the topic's pass still in force,
	// the subscription's own watch and the broadcast's have begun under the same.
	if a == nil || a.size < minBroadcastSubscribers || s.c.who.Pass() != s.topic.pass {
		return nil
	}
	if a.broadcast != nil && !a.broadcast.finished() {
		return a.broadcast
	}
	opts := s.from
	if opts.From, opts.Now = s.watcher.Settled(), false; opts.From != "" {
		server, name := s.c.server, s.space
		a.broadcast = startBroadcast(access.With(server.ctx, s.c.who), s.topic, &server.limits.Sockets, func(ctx context.Context) (*grid.Watcher, error) {
			return server.grid.Watch(ctx, name, opts)
		})
	}
	return nil // it is not ready yet
}
