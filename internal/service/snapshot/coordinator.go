package snapshot

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// A pause ends by itself after minPause, which is what a leader that dies during a cut costs the
	// writers of other groups. On a slow network the limit doubles with each cut that it ends, up to
	// MaxPause.
	minPause = 50 * time.Millisecond
	// MaxPause is the longest that a cut can pause a group.
	MaxPause = 800 * time.Millisecond
	// restFactor spaces the cuts: after a pause, the groups run for at least so many times its length.
	restFactor = 3
	// probeAfter is how long the leaders of the last cut are trusted. After that, and after a failure,
	// all must answer a probe first, so that no group is paused while another has no leader.
	probeAfter = time.Second
	// resumeTime limits the second round, in which the leaders finish transactions.
	resumeTime = 2 * time.Second
	// maxTakers limits the callers that wait for a cut, and so share it.
	maxTakers = 4096
)

// Coordinator makes the cuts of a cluster, one at a time. Callers that arrive during a cut share the
// next one, which begins after their arrival and so includes every write acknowledged before. It has
// no goroutine: one of the callers makes the cut for all.
type Coordinator struct {
	cluster Cluster

	// turn is a one-slot semaphore. Its holder makes a cut, and owns the fields up to mu.
	turn      chan struct{}
	leaders   map[uint32]string
	lastCut   time.Time // zero after a failure
	notBefore time.Time
	pause     time.Duration

	mu      sync.Mutex
	waiting []*taker
}

// taker is one call of Take.
type taker struct {
	ctx    context.Context
	spaces []space.ID
	done   chan struct{} // closed when reply or err is set
	reply  Reply
	err    error
}

// NewCoordinator returns a coordinator.
func NewCoordinator(c Cluster) *Coordinator {
	return &Coordinator{cluster: c, turn: make(chan struct{}, 1), pause: minPause}
}

// Take answers an OpTake. It retries until it has a cut, or until ctx ends; the reply then says Lost.
func (c *Coordinator) Take(ctx context.Context, spaces []space.ID) (*Reply, error) {
	t := &taker{ctx: ctx, spaces: spaces, done: make(chan struct{})}
	if !c.enqueue(t) {
		return nil, errTooMany
	}
	reason := errors.New("its turn did not come")
	for {
		select {
		case <-t.done:
			return &t.reply, t.err
		case <-ctx.Done():
			return &Reply{Lost: "no cut could be made in time: " + reason.Error()}, nil
		case c.turn <- struct{}{}:
		}
		select {
		case <-t.done:
		default:
			reason = cmp.Or(c.attempt(ctx), reason)
		}
		<-c.turn
	}
}

func (c *Coordinator) enqueue(t *taker) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.waiting) >= maxTakers {
		c.waiting = slices.DeleteFunc(c.waiting, (*taker).gone)
	}
	if len(c.waiting) >= maxTakers {
		return false
	}
	c.waiting = append(c.waiting, t)
	return true
}

func (t *taker) gone() bool { return t.ctx.Err() != nil }

// attempt tries to make one cut for all waiting callers. They stay in the queue if it fails.
func (c *Coordinator) attempt(ctx context.Context) error {
	if rest := time.Until(c.notBefore); rest > 0 && !sleep(ctx, rest) {
		return nil
	}
	if time.Since(c.lastCut) > probeAfter {
		if err := c.probe(ctx); err != nil {
			c.notBefore = time.Now().Add(backoff.Min)
			return err
		}
	}
	c.mu.Lock()
	c.waiting = slices.DeleteFunc(c.waiting, (*taker).gone)
	takers := slices.Clone(c.waiting)
	c.mu.Unlock()
	if len(takers) == 0 {
		return nil
	}
	tickets := make([]uint64, len(takers))
	for i := range tickets {
		tickets[i] = randomID()
	}
	holders, err := c.cut(ctx, spacesOf(takers), tickets)
	if err != nil && !errors.Is(err, space.ErrFull) {
		c.lastCut = time.Time{}
		return err
	}
	c.lastCut = time.Now()
	for i, t := range takers {
		t.reply, t.err = Reply{Ticket: tickets[i], Holders: holders}, err
	}
	c.mu.Lock()
	c.waiting = slices.DeleteFunc(c.waiting, func(t *taker) bool { return t.reply.Ticket != 0 })
	c.mu.Unlock()
	var abandoned []uint64
	for _, t := range takers {
		if t.gone() {
			abandoned = append(abandoned, t.reply.Ticket)
		} else {
			close(t.done)
		}
	}
	if len(abandoned) > 0 {
		tell(ctx, c.cluster, holders, &Request{Op: OpRelease, Tickets: abandoned})
	}
	return nil
}

// spacesOf returns the union of the callers' spaces, or nil for all.
func spacesOf(takers []*taker) (spaces []space.ID) {
	for _, t := range takers {
		if len(t.spaces) == 0 {
			return nil
		}
		spaces = append(spaces, t.spaces...)
	}
	slices.Sort(spaces)
	if spaces = slices.Compact(spaces); len(spaces) > space.MaxSpaces {
		return nil
	}
	return spaces
}

// probe finds the leaders, and blocks until each has confirmed that it leads.
func (c *Coordinator) probe(ctx context.Context) error {
	groups, replies, err := probe(ctx, c.cluster)
	if err != nil {
		return err
	}
	c.leaders = map[uint32]string{}
	for i, g := range groups {
		c.leaders[g] = replies[i].Member
	}
	return nil
}

func probe(ctx context.Context, c Cluster) (groups []uint32, replies []*Reply, err error) {
	groups = slices.Compact(slices.Sorted(slices.Values(c.Table())))
	replies, err = fanOut(ctx, groups, func(ctx context.Context, g uint32) (*Reply, error) {
		return c.AskLeader(ctx, &Request{Op: OpProbe, Group: g})
	})
	return groups, replies, err
}

// cut pauses all groups and resumes them. After an error, the members have been told to discard it.
func (c *Coordinator) cut(ctx context.Context, spaces []space.ID, tickets []uint64) (holders []Holder, err error) {
	id := randomID()
	var groups []uint32
	for g, member := range c.leaders {
		groups, holders = append(groups, g), addHolder(holders, member, nil)
	}
	slices.Sort(groups)
	leaders, began := holders, time.Now()
	paused, err := c.round(ctx, c.pause, groups, Request{Op: OpPause, Cut: id, Spaces: spaces, Wait: c.pause})
	took := time.Since(began)
	c.notBefore = time.Now().Add(restFactor * took)
	if err == nil {
		for i, r := range paused {
			holders = addHolder(holders, c.leaders[groups[i]], r.Partitions)
		}
		err = checkCover(holders, len(c.cluster.Table()))
	}
	if err == nil {
		_, err = c.round(ctx, resumeTime, groups, Request{Op: OpResume, Cut: id, Tickets: tickets, Committed: committedOf(paused)})
	}
	switch {
	case err == nil && took < c.pause/4:
		c.pause = max(c.pause/2, minPause)
	case err != nil && took >= c.pause/2:
		c.pause = min(c.pause*2, MaxPause)
	}
	if err != nil {
		tell(ctx, c.cluster, leaders, &Request{Op: OpAbort, Cut: id})
		c.notBefore = time.Now().Add(max(restFactor*took, backoff.Min))
		return nil, err
	}
	return holders, nil
}

// round sends a request to the leaders of all groups at once, without retries.
func (c *Coordinator) round(ctx context.Context, limit time.Duration, groups []uint32, q Request) ([]*Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return fanOut(ctx, groups, func(ctx context.Context, g uint32) (*Reply, error) {
		own := q
		own.Group = g
		r, err := c.cluster.AskMember(ctx, c.leaders[g], &own)
		if err == nil && r.Lost != "" {
			err = fmt.Errorf("group %d: %s", g, r.Lost)
		}
		return r, err
	})
}

func addHolder(holders []Holder, member string, partitions []space.PartitionID) []Holder {
	i, ok := slices.BinarySearchFunc(holders, member, func(h Holder, member string) int { return cmp.Compare(h.Member, member) })
	if !ok {
		holders = slices.Insert(holders, i, Holder{Member: member})
	}
	holders[i].Partitions = append(holders[i].Partitions, partitions...)
	slices.Sort(holders[i].Partitions)
	return holders
}

// checkCover verifies that every partition was captured exactly once. During the last steps of a move,
// a partition is in no group.
func checkCover(holders []Holder, partitions int) error {
	var all []space.PartitionID
	for _, h := range holders {
		all = append(all, h.Partitions...)
	}
	slices.Sort(all)
	if len(all) != partitions || len(slices.Compact(all)) != partitions {
		return errors.New("a partition is moving to another group")
	}
	return nil
}

// committedOf returns the transactions that are committed in their home and still prepared somewhere.
func committedOf(paused []*Reply) (committed []space.TxnID) {
	prepared := map[space.TxnID]bool{}
	for _, r := range paused {
		for _, id := range r.Prepared {
			prepared[id] = true
		}
	}
	for _, r := range paused {
		for _, id := range r.Committed {
			if prepared[id] {
				committed = append(committed, id)
			}
		}
	}
	return committed
}

// fanOut runs ask for all items concurrently. The first error cancels the others, and is returned.
func fanOut[T, R any](ctx context.Context, items []T, ask func(context.Context, T) (R, error)) ([]R, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make([]R, len(items))
	var (
		wg     sync.WaitGroup
		once   sync.Once
		failed error
	)
	for i, item := range items {
		wg.Go(func() {
			var err error
			if results[i], err = ask(ctx, item); err != nil {
				once.Do(func() { failed = err })
				cancel()
			}
		})
	}
	wg.Wait()
	return results, failed
}

// tellTime limits a request whose loss a timeout on the member makes up for.
const tellTime = 250 * time.Millisecond

// tell sends such a request to members, even if ctx has ended.
func tell(ctx context.Context, c Cluster, members []Holder, q *Request) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tellTime)
	defer cancel()
	var wg sync.WaitGroup
	for _, h := range members {
		wg.Go(func() { _, _ = c.AskMember(ctx, h.Member, q) })
	}
	wg.Wait()
}

func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// randomID returns a number that is not 0 and cannot be guessed: a ticket lets its holder release it.
func randomID() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return binary.LittleEndian.Uint64(b[:]) | 1
}
