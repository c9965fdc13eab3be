package locks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Limits and defaults of locks.
const (
	// DefaultLease is long enough for several failovers between two renewals.
	DefaultLease = 15 * time.Second
	// MinLease leaves time for a renewal, and MaxLease bounds how long a dead holder blocks others.
	MinLease = 100 * time.Millisecond
	MaxLease = 24 * time.Hour
	// MaxPermits bounds the tickets that one acquisition reads.
	MaxPermits = 1024
	// MaxValueBytes limits the text that describes a holder.
	MaxValueBytes = 1024
	// maxWaiters limits the acquisitions that one Client has in progress, as a router limits its
	// blocking calls.
	maxWaiters = 8192
)

// ErrHeld means that a lock was not acquired because others hold it or wait for it.
var ErrHeld = errors.New("grid: the lock is held by another")

// Router is the part of a grid's router that locks need.
type Router interface {
	State() *cluster.State
	Do(context.Context, []*cluster.Call)
	Read(context.Context, cluster.Level, []*cluster.Lookup)
	Match(context.Context, cluster.Level, cluster.Match) (cluster.Matched, error)
	Follow(context.Context, cluster.FollowRequest, func(cluster.FollowItem) error) error
}

// Client uses the locks of a grid through one handle. It is safe for concurrent use, and runs
// goroutines only while it holds or waits for locks.
type Client struct {
	router    Router
	openSpace func(context.Context) (space.ID, error)
	waiters   atomic.Int32

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	workers sync.WaitGroup

	mu struct {
		sync.Mutex // also orders the start of workers with Close
		feeds      map[location]*feed
	}
}

// location is a partition of the lock space.
type location struct {
	space     space.ID
	partition space.PartitionID
}

// lockRef is a resolved lock name.
type lockRef struct {
	location
	name, stem string
}

// New returns a client. openSpace returns the id of the lock space, and creates it if needed.
func New(router Router, openSpace func(context.Context) (space.ID, error)) *Client {
	c := &Client{router: router, openSpace: openSpace}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.mu.feeds = map[location]*feed{}
	return c
}

// Close ends the contexts of held locks and stops renewing them. It does not release them, because
// their holders may still be at work. It is safe to call twice.
func (c *Client) Close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.workers.Wait()
}

// startLocked runs f on a goroutine that Close waits for. It returns false after Close.
func (c *Client) startLocked(f func()) bool {
	if c.ctx.Err() != nil {
		return false
	}
	c.workers.Go(f)
	return true
}

func (c *Client) resolve(ctx context.Context, name string) (lockRef, error) {
	stem, err := stemOf(name)
	if err != nil {
		return lockRef{}, err
	}
	id, err := c.openSpace(ctx)
	if err != nil {
		return lockRef{}, err
	}
	return lockRef{location{id, space.PartitionOf([]byte(stem), len(c.router.State().Table))}, name, stem}, nil
}

// Renew makes a ticket last for lease from now. It returns ErrFenced if the ticket is gone.
func (c *Client) Renew(ctx context.Context, name, id string, lease time.Duration) error {
	lease, err := leaseOf(lease)
	if err != nil {
		return err
	}
	return c.change(ctx, name, id, space.Op{Code: space.OpRenew, Lease: lease})
}

// Release removes a ticket. It returns ErrFenced if the ticket is gone.
func (c *Client) Release(ctx context.Context, name, id string) error {
	return c.change(ctx, name, id, space.Op{Code: space.OpTake})
}

func (c *Client) change(ctx context.Context, name, id string, op space.Op) error {
	if _, err := Key(name, id); err != nil {
		return err
	}
	ref, err := c.resolve(ctx, name)
	if err == nil {
		_, err = c.apply(ctx, ref, id, op)
	}
	return err
}

// apply runs an operation on a ticket, and returns the ticket's new version.
func (c *Client) apply(ctx context.Context, ref lockRef, id string, op space.Op) (space.Seq, error) {
	op.Space, op.Key = ref.space, []byte(ref.stem+id)
	call := &cluster.Call{Partition: ref.partition, Ops: []space.Op{op}}
	c.router.Do(ctx, []*cluster.Call{call})
	switch err := cmp.Or(call.Err, call.Reply.Err()); {
	case errors.Is(err, space.ErrNotFound):
		return 0, Lost(ref.name)
	case err != nil:
		return 0, err
	}
	return call.Reply.Results[0].Version, nil
}

// Lost returns the ErrFenced for a holder whose ticket is gone.
func Lost(name string) error {
	return &space.Error{
		Code: space.CodeFenced, Detail: fmt.Sprintf("lock %q was released, or its lease has ended", name),
		Hint: "another process may hold it: abandon the work",
	}
}

func leaseOf(lease time.Duration) (time.Duration, error) {
	if lease = cmp.Or(lease, DefaultLease); lease < MinLease || lease > MaxLease {
		return 0, invalid(fmt.Sprintf("a lock with a lease of %v", lease), fmt.Sprintf("give %v to %v", MinLease, MaxLease))
	}
	return lease, nil
}

// Holders returns the values of a lock's holders, oldest first. The read is linearizable.
func (c *Client) Holders(ctx context.Context, name string) ([]string, error) {
	ref, err := c.resolve(ctx, name)
	if err != nil {
		return nil, err
	}
	// A search leaves out what the user may not read, and the lock would look free. A read by key is refused.
	probe := &cluster.Lookup{Get: cluster.Get{Partition: ref.partition, Space: ref.space, Key: []byte(ref.stem)}}
	if c.router.Read(ctx, cluster.Local, []*cluster.Lookup{probe}); probe.Err != nil {
		return nil, probe.Err
	}
	held, err := c.readHolders(ctx, ref, 1)
	if err == nil && len(held) > 0 && held[0].permits > 1 {
		held, err = c.readHolders(ctx, ref, MaxPermits)
	}
	values := make([]string, len(held))
	for i := range held {
		values[i] = held[i].value
	}
	return values, err
}

// readHolders returns the holders among the first n tickets of a lock, from the partition's leader.
// If the read takes several pages it may include tickets that have just left, but it misses none
// that was there throughout.
func (c *Client) readHolders(ctx context.Context, ref lockRef, n int) ([]ticket, error) {
	q := cluster.Match{Space: ref.space, Template: nameTemplate(ref.name), Partitions: []space.PartitionID{ref.partition}, AllowScan: true}
	var queue []ticket
	for len(queue) < n {
		q.Limit = n - len(queue)
		page, err := c.router.Match(ctx, cluster.Linearizable, q)
		if err = cmp.Or(err, page.Code.Err()); err != nil {
			return nil, err
		}
		for _, e := range page.Entries {
			if stem, t := decode(e.Key, e.Value); stem == ref.stem {
				queue = append(queue, t)
			}
		}
		if q.From = page.Next; page.Done > 0 {
			break
		}
	}
	return holders(queue), nil
}

// Leader returns the value of a lock's oldest holder, or "" if it is free.
func (c *Client) Leader(ctx context.Context, name string) (string, error) {
	values, err := c.Holders(ctx, name)
	if len(values) == 0 {
		return "", err
	}
	return values[0], nil
}

// Observe yields the result of Leader, and then each result that differs from the one before. The
// feed only triggers the reads, so the results never go back in time. After the first result it
// retries through outages. Any other error, including the end of ctx, is yielded last.
func (c *Client) Observe(ctx context.Context, name string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		var last string
		for first := true; ; first = false {
			ref, err := c.resolve(ctx, name)
			if err != nil {
				yield("", err)
				return
			}
			leader, err := c.Leader(ctx, name)
			switch {
			case err == nil:
				if (first || leader != last) && !yield(leader, nil) {
					return
				}
				last = leader
			case first || !transient(err):
				yield("", err)
				return
			}
			if err := c.awaitOtherLeader(ctx, ref, last); err != nil {
				yield("", err)
				return
			}
		}
	}
}

// awaitOtherLeader blocks until the feed changes and shows another leader than known, or for at
// most recheckInterval.
func (c *Client) awaitOtherLeader(ctx context.Context, ref lockRef, known string) error {
	recheck := time.NewTimer(recheckInterval)
	defer recheck.Stop()
	// The feed may be behind the read that found known, or ahead of it. If it differs from the start,
	// it gets a moment to catch up, so that a feed that has stalled causes no busy loop.
	for first := true; ; first = false {
		held, changed := c.peek(ref)
		if len(held) == 0 && known != "" || len(held) > 0 && held[0].value != known {
			if !first {
				return nil
			}
			recheck.Reset(feedLag)
		}
		select {
		case <-changed:
		case <-recheck.C:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-c.ctx.Done():
			return cluster.ErrRouterClosed
		}
	}
}

// transient reports whether a request failed for lack of a leader or of time, so that a retry may succeed.
func transient(err error) bool {
	return !errors.Is(err, cluster.ErrRouterClosed) &&
		(errors.Is(err, cluster.ErrUnavailable) || errors.Is(err, cluster.ErrIndeterminate) || errors.Is(err, space.ErrLocked))
}
