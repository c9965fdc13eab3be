//go:build proof

package replicated

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// While all members are frozen, a view answers reads and queries until MaxStale and then fails with
// ErrStale. It recovers when they are back.
func (s *stage) fromMemory(t *testing.T) {
	const entries = 20
	maxStale := size(2*time.Second, 5*time.Second)
	s.create(t, "prices", space.Replicated)
	view := value(grid.OpenView[entry](within(t), s.dial(t).Grid, "prices", grid.ViewOptions{MaxStale: maxStale}))(t)
	prices := value(grid.OpenSpace[entry](within(t), s.admin, "prices"))(t)
	for i := range entries {
		value(prices.Write(within(t), entry{ID: strconv.Itoa(i), N: i}))(t)
	}
	read := func(ctx context.Context) error {
		e, readErr := view.Read(ctx, "7")
		found, queryErr := collect(view.Query(ctx, grid.Where("n < 5")))
		if readErr == nil && e.N != 7 || queryErr == nil && len(found) != 5 {
			t.Fatalf("read %v, and found %v", e, found)
		}
		if readErr == nil || queryErr != nil {
			return queryErr // the view can turn stale between the two
		}
		return readErr
	}
	resume := func() {
		for _, m := range s.lab.All() {
			must(t, m.Resume())
		}
	}
	defer resume()
	await(t, "sync the view", view.Sync)
	for _, m := range s.lab.All() {
		must(t, m.Pause(t.Context()))
	}
	frozen, answered, refused := time.Now(), 0, 0
	for ctx := within(t); refused < 10; time.Sleep(5 * time.Millisecond) {
		elapsed, before := time.Since(frozen), view.Age()
		err := read(ctx)
		after := view.Age()
		switch {
		case before < elapsed:
			t.Fatalf("the view has an age of %v, %v after the members were frozen", before, elapsed)
		case err == nil && min(before, after) <= maxStale:
			answered++
		case errors.Is(err, grid.ErrStale) && max(before, after) > maxStale:
			refused++
		default:
			t.Fatalf("at an age of %v to %v: %v", before, after, err)
		}
	}
	if answered == 0 {
		t.Error("the view was stale before the members were frozen, so the run proves nothing")
	}
	time.Sleep(size(0, 10*time.Second)) // beyond the time for which a member trusts its users' rights
	resume()
	resumed := time.Now()
	await(t, "the view recovers", read)
	figure(t, "reads_while_frozen", answered)
	figure(t, "recovery_ms", time.Since(resumed).Milliseconds())
}

// counter is the record of the only writer of a key, whose value only grows.
type counter struct {
	key string

	mu   sync.Mutex
	acks []ack
}

type ack struct {
	n  int
	at time.Time
}

func (c *counter) acknowledge(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acks = append(c.acks, ack{n, time.Now()})
}

// before returns the highest value that was acknowledged before a time.
func (c *counter) before(at time.Time) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i, _ := slices.BinarySearchFunc(c.acks, at, func(a ack, at time.Time) int { return a.at.Compare(at) }); i > 0 {
		return c.acks[i-1].n
	}
	return 0
}

// ageCheck compares reads from views with the writers' records.
type ageCheck struct {
	counters []*counter
	// reads and ownReads count the checks, and behind those reads that lacked an acknowledged write.
	reads, ownReads, behind atomic.Int64
}

// write raises a counter, and reads it back from the writer's view.
func (a *ageCheck) write(view *grid.View[entry], c *counter, n int) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	if _, err := view.Space().Change(ctx, c.key, grid.Highest("n", n)); err != nil {
		return nil //nolint:nilerr // the faults make writes fail, and such a write promises nothing
	}
	c.acknowledge(n)
	e, err := view.Read(ctx, c.key)
	switch {
	case errors.Is(err, grid.ErrUnavailable):
		return nil
	case err != nil || e.N < n:
		return errors.Join(fmt.Errorf("%s is %d after its own write of %d", c.key, e.N, n), err)
	}
	a.ownReads.Add(1)
	return nil
}

// read reads every counter from a view, and updates the values that it has seen.
func (a *ageCheck) read(ctx context.Context, view *grid.View[entry], seen map[string]int) error {
	for _, c := range a.counters {
		now := time.Now()
		age := view.Age()
		e, err := view.Read(ctx, c.key)
		if want := max(seen[c.key], c.before(now.Add(-age))); err != nil || e.N < want {
			return errors.Join(fmt.Errorf("%s is %d at an age of %v, want %d or more; it was %d", c.key, e.N, age, want, seen[c.key]), err)
		}
		seen[c.key] = e.N
		if a.reads.Add(1); e.N < c.before(now) {
			a.behind.Add(1)
		}
	}
	return nil
}

// No read lacks a write that was acknowledged more than Age before it, or a write of its own handle,
// and no view goes back. Meanwhile leaders are killed, a member is cut off, the changelog is trimmed
// past a view and partitions move. Views of a replicated space come through a member's relay, and those
// of a partitioned space from the replicas.
func (s *stage) neverOlderThanAge(t *testing.T) {
	s.needNetwork(t)
	writer, away, readers := s.dial(t), s.dial(t), []client{s.dial(t), s.dial(t)}
	var checks [2]ageCheck
	var views []*grid.View[entry]
	work := labtest.NewLoad(t)
	for i, mode := range []space.Distribution{space.Replicated, space.Partitioned} {
		a, name := &checks[i], mode.String()
		s.create(t, name, mode)
		open := func(c client) *grid.View[entry] {
			view := value(grid.OpenView[entry](within(t), c.Grid, name, grid.ViewOptions{MaxStale: grid.Forever}))(t)
			await(t, "sync a view", view.Sync)
			views = append(views, view)
			return view
		}
		own := open(writer)
		for p := range partitions {
			c := &counter{key: string(space.TagOf(space.PartitionID(p), partitions)) + name}
			a.counters = append(a.counters, c)
			value(own.Space().Write(within(t), entry{ID: c.key}))(t)
			work.Repeat(30*time.Millisecond, func(n int) error { return a.write(own, c, n) })
		}
		for _, c := range append(readers, away) {
			view, seen := open(c), map[string]int{}
			work.Repeat(10*time.Millisecond, func(int) error { return a.read(context.Background(), view, seen) })
		}
	}

	rounds := 0
	for end := time.Now().Add(size(0, time.Minute)); !t.Failed() && (rounds == 0 || time.Now().Before(end)); rounds++ {
		leader, err := s.lab.AwaitBusiest(t.Context())
		must(t, err)
		leader.Kill()
		await(t, "others lead", s.lab.Led)
		must(t, leader.Start())
		await(t, "the leader is back", s.lab.Whole)

		// One reader stays with the member that is cut off, and one reaches no member.
		alone, second, third := s.lab.Member(rounds%3), s.lab.Member((rounds+1)%3), s.lab.Member((rounds+2)%3)
		healAway := cut(t, []string{away.ip}, []string{alone.IP(), second.IP(), third.IP()})
		heal := cut(t, []string{alone.IP(), readers[0].ip}, []string{second.IP(), third.IP()})
		s.awaitTrim(t, second.Index())
		time.Sleep(size(0, 3*time.Second))
		heal()
		healAway()
		await(t, "the member is back", s.lab.Whole)
		s.beginMove(t, rounds%partitions)()
		for _, view := range views {
			await(t, "sync a view", view.Sync)
		}
	}
	work.Stop()
	for i := range checks {
		a, mode := &checks[i], views[i*len(views)/2].Space().Definition().Name
		if a.ownReads.Load() == 0 || a.behind.Load() == 0 {
			t.Errorf("%s: no own write was read, or no view was behind, so the run proves nothing", mode)
		}
		figure(t, mode+"_reads_checked", a.reads.Load()+a.ownReads.Load())
		figure(t, mode+"_reads_behind", a.behind.Load())
	}
	figure(t, "fault_rounds", rounds)
}

// awaitTrim waits until a member's changelogs begin after all changes that it has now.
func (s *stage) awaitTrim(t *testing.T, member int) {
	var first map[int]uint64
	await(t, "the changelog is trimmed", func(ctx context.Context) error {
		var parts []struct {
			Partition int    `json:"partition"`
			Seq       uint64 `json:"seq"`
			Floor     uint64 `json:"floor"`
		}
		if err := s.lab.Member(member).Ask(ctx, "partitions", &parts); err != nil {
			return err
		}
		if first == nil {
			first = map[int]uint64{}
			for _, p := range parts {
				first[p.Partition] = p.Seq
			}
		}
		for _, p := range parts {
			if p.Floor <= first[p.Partition] {
				return fmt.Errorf("partition %d still has change %d", p.Partition, p.Floor+1)
			}
		}
		return nil
	})
}
