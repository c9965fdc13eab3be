package locks

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// recheckInterval is the longest that a waiter or an observer relies on a feed alone.
	recheckInterval = DefaultLease / renewalsPerLease
	// feedLag is how long an observer waits for a feed to catch up with a read before it reads again.
	feedLag = 250 * time.Millisecond
	// feedIdle is how long a feed outlives its last use. Under contention that saves a snapshot for
	// each wait.
	feedIdle = 3 * recheckInterval
)

// feed mirrors the queues of one partition from a change stream, which all waiters of a Client
// share. It only speeds them up: if it stalls or fails, they find out by their periodic reads.
//
// It follows with the rights of the handle, not of a port's user, so nothing in it is shown to callers.
type feed struct {
	idle *time.Timer // ends the stream

	mu struct {
		sync.Mutex
		// queues has the tickets of each stem. Their elements are never modified, so readers may keep them.
		queues map[string][]ticket
		// changed is closed and replaced when the holders of any lock have changed.
		changed chan struct{}
	}
}

// peek returns the holders of a lock as its feed has them, and a channel that is closed when that
// may have changed. It starts the feed if there is none.
func (c *Client) peek(ref lockRef) ([]ticket, <-chan struct{}) {
	f := c.feedOf(ref.location)
	f.mu.Lock()
	defer f.mu.Unlock()
	return holders(f.mu.queues[ref.stem]), f.mu.changed
}

func (c *Client) feedOf(at location) *feed {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.mu.feeds[at]; f != nil && f.idle.Reset(feedIdle) {
		return f
	}
	ctx, cancel := context.WithCancel(c.ctx)
	f := &feed{idle: time.AfterFunc(feedIdle, cancel)}
	f.mu.queues, f.mu.changed = map[string][]ticket{}, make(chan struct{})
	c.mu.feeds[at] = f
	c.startLocked(func() {
		defer cancel()
		request := cluster.FollowRequest{Space: at.space, From: []cluster.FollowFrom{{Partition: at.partition}}}
		_ = c.router.Follow(ctx, request, f.receive) // the waiters' own requests report the error
		c.mu.Lock()
		defer c.mu.Unlock()
		if f.idle.Stop(); c.mu.feeds[at] == f {
			delete(c.mu.feeds, at)
		}
	})
	return f
}

// receive applies an item of the stream. A snapshot arrives in the order of first writes, so even a
// part of it has every ticket that is before one that it has.
func (f *feed) receive(item cluster.FollowItem) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	changed := false
	if item.Kind == cluster.FollowReset {
		clear(f.mu.queues)
	}
	for _, e := range item.Entries {
		changed = f.addLocked(e.Key, e.Value) || changed
	}
	for i := range item.Changes {
		switch c := &item.Changes[i]; c.Op {
		case space.Written:
			changed = f.addLocked(c.Key, c.Value) || changed
		case space.Removed:
			f.removeLocked(c.Key)
			changed = true
		}
	}
	if changed || item.Kind == cluster.FollowReady {
		close(f.mu.changed)
		f.mu.changed = make(chan struct{})
	}
	return nil
}

// addLocked appends a ticket to its queue, and reports whether it holds the lock.
func (f *feed) addLocked(key, value []byte) bool {
	stem, t := decode(key, value)
	queue := f.mu.queues[stem]
	queue = append(queue, t)
	f.mu.queues[stem] = queue
	return len(holders(queue)) == len(queue)
}

func (f *feed) removeLocked(key []byte) {
	stem, gone := decode(key, nil)
	queue := slices.DeleteFunc(slices.Clone(f.mu.queues[stem]), func(t ticket) bool { return t.id == gone.id })
	if f.mu.queues[stem] = queue; len(queue) == 0 {
		delete(f.mu.queues, stem)
	}
}
