package remote_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/remote"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// cutter dials connections that break after a random number of bytes, in the middle
// of whatever they carry.
type cutter struct {
	mu   sync.Mutex
	rng  *rand.Rand
	most int // bytes; 0: they last
	cuts int
}

func newCutter(seed uint64, most int) *cutter {
	return &cutter{rng: rand.New(rand.NewPCG(seed, 0)), most: most}
}

func (c *cutter) dial(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.most == 0 {
		return nc, nil
	}
	// Most break early; now and then one lasts for the largest request.
	return &cutConn{Conn: nc, c: c, left: c.rng.IntN(c.most >> c.rng.IntN(8))}, nil
}

// heal makes the connections last that are dialled from now on.
func (c *cutter) heal() (cuts int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.most = 0
	return c.cuts
}

type cutConn struct {
	net.Conn
	c    *cutter
	left int // bytes, in both directions; guarded by c.mu
}

var errCut = errors.New("the connection was cut")

// spend returns how many of n bytes still pass.
func (x *cutConn) spend(n int) int {
	x.c.mu.Lock()
	defer x.c.mu.Unlock()
	if x.left >= 0 && x.left < n {
		x.c.cuts++
		n, x.left = x.left, -1
		return n
	}
	x.left -= n
	return n
}

func (x *cutConn) Write(b []byte) (int, error) {
	pass := x.spend(len(b))
	n, err := x.Conn.Write(b[:max(pass, 0)])
	if pass < len(b) {
		x.Close()
		return n, errCut
	}
	return n, err
}

func (x *cutConn) Read(b []byte) (int, error) {
	n, err := x.Conn.Read(b)
	if pass := x.spend(n); pass < n {
		x.Close()
		return max(pass, 0), errCut
	}
	return n, err
}

// unanswered reports whether a call did not reach the sink, or its answer not us.
func unanswered(err error) bool {
	_, lost := errors.AsType[*remote.LostError](err)
	_, away := errors.AsType[*remote.AwayError](err)
	return lost || away
}

// steady does by itself what a pump does when a call is not answered: it fences and
// repeats. So the suite sees a sink whose connection never breaks, if whatever the
// broken ones have left behind does no harm.
type steady struct {
	sinktest.FullSink
	fences map[space.PartitionID]datapump.Fence
	latest map[space.PartitionID]*steadyResync
}

func newSteady(s sinktest.FullSink) *steady {
	return &steady{s, map[space.PartitionID]datapump.Fence{}, map[space.PartitionID]*steadyResync{}}
}

func (s *steady) Fence(ctx context.Context, f datapump.Fence) (datapump.Standing, error) {
	for {
		standing, err := s.FullSink.Fence(ctx, f)
		if err == nil {
			s.fences[f.Partition] = f
		}
		if !unanswered(err) {
			return standing, err
		}
	}
}

func (s *steady) Apply(ctx context.Context, b *datapump.Batch) error {
	for {
		err := s.FullSink.Apply(ctx, b)
		if !unanswered(err) {
			return err
		}
		for i := range b.Sections {
			if f, ok := s.fences[b.Sections[i].Partition]; ok {
				s.Fence(ctx, f)
			}
		}
	}
}

func (s *steady) List(ctx context.Context, after datapump.LetterID, limit int) ([]datapump.Letter, error) {
	for {
		letters, err := s.FullSink.List(ctx, after, limit)
		if !unanswered(err) {
			return letters, err
		}
	}
}

func (s *steady) Replay(ctx context.Context, id datapump.LetterID) error {
	return s.settle(ctx, id, s.FullSink.Replay)
}

func (s *steady) Drop(ctx context.Context, id datapump.LetterID) error {
	return s.settle(ctx, id, s.FullSink.Drop)
}

// settle takes a letter that is gone when it asks again for settled.
func (s *steady) settle(ctx context.Context, id datapump.LetterID, how func(context.Context, datapump.LetterID) error) error {
	before, err := s.List(ctx, datapump.LetterID{Partition: id.Partition, Seq: id.Seq - 1}, 1)
	if err != nil {
		return err
	}
	there := len(before) == 1 && before[0].ID() == id
	for again := false; ; again = true {
		err := how(ctx, id)
		if again && there && errors.Is(err, datapump.ErrNoLetter) {
			return nil
		}
		if !unanswered(err) {
			return err
		}
	}
}

func (s *steady) BeginResync(ctx context.Context, to datapump.Target) (datapump.Resync, error) {
	r := &steadyResync{s: s, to: to}
	s.latest[to.Partition] = r
	err := r.begin(ctx)
	return r, err
}

// steadyResync begins anew when its connection breaks, unless it is over or another
// one has begun.
type steadyResync struct {
	datapump.Resync
	s     *steady
	to    datapump.Target
	steps []func(datapump.Resync) error
	over  bool
}

func (r *steadyResync) begin(ctx context.Context) (err error) {
	for {
		if r.over || r.s.latest[r.to.Partition] != r {
			return datapump.ErrFenced
		}
		r.Resync, err = r.s.FullSink.BeginResync(ctx, r.to)
		for i := 0; i < len(r.steps) && err == nil; i++ {
			err = r.steps[i](r.Resync)
		}
		if !unanswered(err) {
			return err
		}
	}
}

func (r *steadyResync) Write(ctx context.Context, def *space.Definition, entries []space.Entry) error {
	entries = slices.Clone(entries)
	step := func(to datapump.Resync) error { return to.Write(ctx, def, entries) }
	err := step(r.Resync)
	if err == nil || unanswered(err) {
		r.steps = append(r.steps, step)
	}
	if unanswered(err) {
		return r.begin(ctx)
	}
	return err
}

func (r *steadyResync) Finish(ctx context.Context, dead []datapump.DeadLetter) error {
	for {
		err := r.Resync.Finish(ctx, dead)
		if !unanswered(err) {
			return err
		}
		if err := r.begin(ctx); err != nil {
			return err
		}
	}
}

func (r *steadyResync) Abort() {
	r.over = true
	r.Resync.Abort()
}

// The contract holds as well when connections break at random moments, if the pump
// does what it does after a call without an answer.
func TestContractWhileConnectionsBreak(t *testing.T) {
	cuts := 0
	for seed := range sweeptest.Count(uint64(8)) {
		sinktest.Run(t, func(t *testing.T) sinktest.Opened {
			c := newCutter(seed, 16<<10)
			f := serveStore(t, remote.ServerConfig{})
			t.Cleanup(func() { cuts += c.heal() })
			return f.opened(newSteady(f.connect("m1", c.dial)))
		})
	}
	if t.Logf("%d connections were cut", cuts); cuts < sweeptest.Count(100) {
		t.Error("too few to prove anything")
	}
}

// Members whose connections break, that take partitions from each other, whose
// changelogs are trimmed too early, and a writer that is stopped meanwhile: in the
// end the store holds what the partitions hold.
func TestPumpsThroughTrouble(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { pumpThroughTrouble(t, seed) })
	}
}

func pumpThroughTrouble(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 1))
	f := serveStore(t, remote.ServerConfig{})
	c := newCutter(seed, 16<<10)
	var pumps []*datapump.Pump
	for _, member := range []string{"m1", "m2", "m3"} {
		p, err := datapump.Open(datapump.Config{
			Name: "archive", Sink: f.connect(member, c.dial), BatchChanges: 64,
			Backoff: datapump.Backoff{Base: time.Millisecond, Max: 4 * time.Millisecond},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { p.Close() })
		pumps = append(pumps, p)
	}
	sources := make([]*sinktest.Source, 6)
	leads := make([]*datapump.Pump, len(sources))
	for i := range sources {
		sources[i] = sinktest.NewSource(space.PartitionID(i), space.History{byte(i + 1)})
		leads[i] = pumps[i%len(pumps)]
		if err := leads[i].Add(space.PartitionID(i), sources[i]); err != nil {
			t.Fatal(err)
		}
	}
	for range 300 {
		i := rng.IntN(len(sources))
		id := space.PartitionID(i)
		sources[i].Random(rng, 1+rng.IntN(20))
		leads[i].Notify(id)
		if rng.IntN(3) == 0 {
			if err := leads[i].Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		switch rng.IntN(40) {
		case 0:
			sources[i].Trim(sources[i].Last())
		case 1, 2, 3:
			next := pumps[rng.IntN(len(pumps))]
			sources[i].Apply(space.EpochCommand(0))
			if err := next.Add(id, sources[i]); err != nil {
				t.Fatal(err)
			}
			if next != leads[i] {
				leads[i].Remove(id) // the old leader is the last to know
			}
			leads[i] = next
		case 4:
			f.stop()
			f.start(remote.ServerConfig{})
		}
	}
	cuts := c.heal()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	resyncs, failures := uint64(0), uint64(0)
	for _, p := range pumps {
		if err := p.Flush(ctx); err != nil {
			t.Fatalf("%v: %+v", err, p.Status())
		}
		resyncs += p.Status().Stats.Resyncs
		failures += p.Status().Stats.Failures
	}
	for i, src := range sources {
		got, at := f.opened(nil).Read(space.PartitionID(i))
		if want := src.At(src.Last()); at.Seq != src.Last() || got.String() != want.String() {
			t.Fatalf("partition %d stands at %d of %d with\n%s\nwant\n%s", i, at.Seq, src.Last(), got, want)
		}
	}
	if t.Logf("%d cuts, %d failed calls, %d resyncs", cuts, failures, resyncs); cuts < 10 || resyncs == 0 {
		t.Error("that proves nothing")
	}
}
