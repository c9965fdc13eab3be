package structop

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// pollPause follows a long poll that has failed, or has found no space.
const pollPause = 100 * time.Millisecond

// Poll is the method PollStructure of a grid's router.
type Poll func(ctx context.Context, id space.ID, key []byte, version space.Seq) (space.Entry, error)

// Waiters are the callers of one process that wait for elements of structures.
//
// Waiting is not replicated, and reserves nothing: a caller is only told when to try again. So an idle consumer
// writes nothing to the log, and one that dies holds nothing. For each key that has waiters, one goroutine
// long-polls the leader. It wakes as many waiters as there are elements, oldest first, and all of them for a stream.
//
// The zero value is ready once Poll is set. It is safe for concurrent use.
type Waiters struct {
	Poll Poll

	mu     sync.Mutex
	queues map[waitedKey]*keyQueue
}

type waitedKey struct {
	space space.ID
	key   string
}

// keyQueue has the waiters of one key, each a channel of capacity 1, and the result of the last poll.
type keyQueue struct {
	waiters []chan struct{}
	exists  bool
	stream  bool
	cancel  context.CancelFunc // ends the poll
}

// Wait calls try until that reports done or fails: at once, and whenever one of the keys may have new elements.
// It blocks until then, or returns the cause of ctx. It does not interrupt a running try.
func (w *Waiters) Wait(ctx context.Context, id space.ID, keys [][]byte, try func() (done bool, err error)) error {
	if done, err := try(); done || err != nil {
		return err
	}
	wake := make(chan struct{}, 1)
	defer w.leave(w.join(id, keys, wake), wake)
	for {
		select {
		case <-wake:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if done, err := try(); done || err != nil {
			return err
		}
	}
}

func (w *Waiters) join(id space.ID, keys [][]byte, wake chan struct{}) (joined []waitedKey) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.queues == nil {
		w.queues = map[waitedKey]*keyQueue{}
	}
	for _, key := range keys {
		k := waitedKey{id, string(key)}
		q := w.queues[k]
		if q == nil {
			ctx, cancel := context.WithCancel(context.Background())
			q = &keyQueue{cancel: cancel}
			w.queues[k] = q
			go w.poll(ctx, k, q)
		}
		// The change that the last poll has reported may have come after this caller's try.
		if q.waiters, joined = append(q.waiters, wake), append(joined, k); q.exists {
			signal(wake)
		}
	}
	return joined
}

func (w *Waiters) leave(keys []waitedKey, wake chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, k := range keys {
		q := w.queues[k]
		at := slices.Index(q.waiters, wake)
		switch q.waiters = slices.Delete(q.waiters, at, at+1); {
		case len(q.waiters) == 0:
			q.cancel()
			delete(w.queues, k)
		case q.exists && !q.stream:
			signal(q.waiters[0]) // the caller may have been woken for an element that it has not taken
		}
	}
}

// poll wakes the waiters of a key until the last one has left.
func (w *Waiters) poll(ctx context.Context, k waitedKey, q *keyQueue) {
	for version := space.Seq(0); ctx.Err() == nil; {
		e, err := w.Poll(ctx, k.space, []byte(k.key), version)
		root, exists := Root(e.Kind, e.Value)
		w.mu.Lock()
		woken := min(root.Len, len(q.waiters))
		switch {
		case err != nil, e.Kind == space.KindStream && e.Version != version, q.stream && !exists:
			woken = len(q.waiters) // after an error their own tries find out what is wrong
		case e.Kind == space.KindStream:
			woken = 0
		case exists && e.Version == version:
			woken = len(q.waiters) // the first ones have left it for a whole poll: they wait for another kind
		}
		q.exists, q.stream, version = exists, e.Kind == space.KindStream, e.Version
		for _, wake := range q.waiters[:woken] {
			signal(wake)
		}
		w.mu.Unlock()
		if err != nil {
			backoff.Pause(ctx, pollPause)
		}
	}
}

func signal(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
