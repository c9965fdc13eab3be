package pubsub

import (
	"context"
	"sync"

	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// Delivery is a message, and the topic through which a subscriber got it.
type Delivery struct {
	*Message
	Via Topic
}

// Inbox is a subscription whose messages wait in a queue of MaxQueueBytes. One goroutine reads it, and
// any may close it.
type Inbox struct {
	ready       chan struct{} // capacity 1: the queue or err has changed
	unsubscribe func()        // safe to call twice
	errClosed   error

	mu    sync.Mutex
	queue []Delivery
	bytes int
	err   error
}

func newInbox(env *Env) *Inbox { return &Inbox{ready: make(chan struct{}, 1), errClosed: env.Closed} }

// Receive implements Receiver. It passes over keyspace events, which exist only while a connection to
// the Redis port listens.
func (in *Inbox) Receive(m *Message, via Topic) bool {
	if m.Reveals != nil {
		return true
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.err != nil || in.bytes+m.Size() > MaxQueueBytes {
		return false
	}
	in.queue, in.bytes = append(in.queue, Delivery{m, via}), in.bytes+m.Size()
	wake.Signal(in.ready)
	return true
}

// End implements Receiver. The queued messages can still be read.
func (in *Inbox) End(err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.err == nil {
		in.err = err
	}
	wake.Signal(in.ready)
}

// Next blocks until there is a message, and appends it to dst with as many more as fit into maxBytes.
// It fails when ctx ends, or when the subscription has ended and its queue is empty.
func (in *Inbox) Next(ctx context.Context, dst []Delivery, maxBytes int) ([]Delivery, error) {
	for ctx.Err() == nil {
		if got, err := in.take(dst, maxBytes); len(got) > len(dst) || err != nil {
			return got, err
		}
		select {
		case <-in.ready:
		case <-ctx.Done():
		}
	}
	return dst, context.Cause(ctx)
}

func (in *Inbox) take(dst []Delivery, maxBytes int) ([]Delivery, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.queue) == 0 {
		in.queue = nil
		return dst, in.err
	}
	n, size := 1, in.queue[0].Size()
	for ; n < len(in.queue) && size+in.queue[n].Size() <= maxBytes; n++ {
		size += in.queue[n].Size()
	}
	dst = append(dst, in.queue[:n]...)
	clear(in.queue[:n])
	in.queue, in.bytes = in.queue[n:], in.bytes-size
	return dst, nil
}

// Close unsubscribes and drops the queue. It may be called twice.
func (in *Inbox) Close() {
	in.unsubscribe()
	in.mu.Lock()
	defer in.mu.Unlock()
	in.queue, in.bytes, in.err = nil, 0, in.errClosed
	wake.Signal(in.ready)
}
