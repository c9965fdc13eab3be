package datapump_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
)

var errDown = errors.New("the sink is down")

// flaky is a sink in memory that fails, hangs and dawdles as told, and records
// what it was given.
type flaky struct {
	*sinktest.Memory
	mu      sync.Mutex
	before  func() error // asked before a call is carried out
	after   func() error // asked when it has been: the caller does not know that
	begin   func() error // asked before a resync
	batches []int        // changes of each batch that arrived
	shares  []string     // and of each of its sections
}

func newFlaky() *flaky { return &flaky{Memory: sinktest.NewMemory()} }

// trouble sets what happens to calls from now on.
func (f *flaky) trouble(before, after func() error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.before, f.after = before, after
}

func (f *flaky) ask(which func(*flaky) func() error) error {
	f.mu.Lock()
	fn := which(f)
	f.mu.Unlock()
	if fn == nil {
		return nil
	}
	return fn()
}

func (f *flaky) around(call func() error) error {
	if err := f.ask(func(f *flaky) func() error { return f.before }); err != nil {
		return err
	}
	if err := call(); err != nil {
		return err
	}
	return f.ask(func(f *flaky) func() error { return f.after })
}

func (f *flaky) Fence(ctx context.Context, x datapump.Fence) (s datapump.Standing, err error) {
	err = f.around(func() (err error) { s, err = f.Memory.Fence(ctx, x); return err })
	return s, err
}

func (f *flaky) Apply(ctx context.Context, b *datapump.Batch) error {
	return f.around(func() error {
		f.mu.Lock()
		f.batches = append(f.batches, b.Changes())
		var shares []string
		for i := range b.Sections {
			shares = append(shares, fmt.Sprintf("%d:%d", b.Sections[i].Partition, len(b.Sections[i].Changes)))
		}
		f.shares = append(f.shares, strings.Join(shares, " "))
		f.mu.Unlock()
		return f.Memory.Apply(ctx, b)
	})
}

func (f *flaky) sizes() []int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.batches
}

func (f *flaky) turns() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.shares
}

func (f *flaky) BeginResync(ctx context.Context, to datapump.Target) (r datapump.Resync, err error) {
	if f.begin != nil {
		if err := f.begin(); err != nil {
			return nil, err
		}
	}
	err = f.around(func() (err error) { r, err = f.Memory.BeginResync(ctx, to); return err })
	return flakyResync{r, f}, err
}

type flakyResync struct {
	datapump.Resync
	f *flaky
}

func (r flakyResync) Write(ctx context.Context, def *space.Definition, entries []space.Entry) error {
	return r.f.around(func() error { return r.Resync.Write(ctx, def, entries) })
}

func (r flakyResync) Finish(ctx context.Context, dead []datapump.DeadLetter) error {
	return r.f.around(func() error { return r.Resync.Finish(ctx, dead) })
}

// open starts a pump that is closed with the test.
func open(t *testing.T, c datapump.Config) *datapump.Pump {
	t.Helper()
	p, err := datapump.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}

func add(t *testing.T, p *datapump.Pump, sources ...*sinktest.Source) {
	t.Helper()
	for _, s := range sources {
		if err := p.Add(s.Fence().Partition, s); err != nil {
			t.Fatal(err)
		}
	}
}

func flush(t *testing.T, p *datapump.Pump) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	if err := p.Flush(ctx); err != nil {
		t.Fatalf("flush: %v; %+v", err, p.Status())
	}
}

// holds checks that a sink holds exactly what a source does.
func holds(t *testing.T, m *sinktest.Memory, src *sinktest.Source) {
	t.Helper()
	f := src.Fence()
	got, at := m.Read(f.Partition)
	if want := (space.Position{History: f.History, Seq: src.Last()}); at != want {
		t.Fatalf("the sink stands at %v, the partition at %v", at, want)
	}
	if want := src.At(src.Last()); got.String() != want.String() {
		t.Fatalf("the sink holds\n%s\nwant\n%s", got, want)
	}
}

func rng(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 3)) }

// Whatever a sink does — fail, fail after it has written, dawdle, hang, lose what
// it had — everything arrives in order, once in effect, and nothing is left.
func TestFlakySink(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sink, chance := newFlaky(), rng(seed)
				hazard := func() error {
					switch chance.IntN(6) {
					case 0:
						return errDown
					case 1:
						time.Sleep(time.Duration(chance.IntN(2000)) * time.Millisecond)
					}
					return nil
				}
				sink.trouble(hazard, hazard)
				marks := map[space.PartitionID]space.Seq{}
				p := open(t, datapump.Config{
					Name: "flaky", Sink: sink, BatchChanges: 64, BatchBytes: 4 << 10, EveryChange: seed%2 == 0,
					OnDurable: func(w datapump.Watermark) {
						if w.Seq < marks[w.Partition] {
							t.Errorf("the watermark of partition %d fell from %d to %d", w.Partition, marks[w.Partition], w.Seq)
						}
						marks[w.Partition] = w.Seq
					},
				})
				var sources []*sinktest.Source
				var load sync.WaitGroup
				for i := range 5 {
					id := space.PartitionID(i)
					src := sinktest.NewSource(id, space.History{byte(i + 1)})
					sources = append(sources, src)
					random := rng(seed*100 + uint64(i))
					add(t, p, src)
					load.Go(func() {
						for range 40 {
							src.Random(random, 5)
							p.Notify(id)
							time.Sleep(time.Duration(random.IntN(200)) * time.Millisecond)
							if random.IntN(20) == 0 {
								src.Trim(src.Last())
							}
						}
					})
				}
				load.Wait()
				flush(t, p)
				p.Close()
				for _, src := range sources {
					holds(t, sink.Memory, src)
				}
				for _, s := range p.Status().Partitions {
					if s.BacklogChanges != 0 || s.BacklogBytes != 0 || s.Lag != 0 || s.State != datapump.Following {
						t.Errorf("after a flush: %+v", s)
					}
				}
			})
		})
	}
}

// A sink whose changes were trimmed from the changelog is brought up again from
// an image, while other partitions go on, and then follows.
func TestTrimmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := newFlaky()
		p := open(t, datapump.Config{Sink: sink, BatchChanges: 8})
		src, other := sinktest.NewSource(1, space.History{1}), sinktest.NewSource(2, space.History{2})
		src.Random(rng(1), 200)
		src.Trim(src.Last() - 5)
		src.Random(rng(2), 5)
		other.Random(rng(3), 100)
		add(t, p, src, other)
		flush(t, p)
		holds(t, sink.Memory, src)
		holds(t, sink.Memory, other)
		src.Random(rng(4), 50)
		p.Notify(1)
		flush(t, p)
		holds(t, sink.Memory, src)
		if n := p.Status().Stats.Resyncs; n != 1 {
			t.Errorf("%d resyncs, want 1", n)
		}
	})
}

// A sink that holds another history is left alone, unless taking over was
// allowed; one that stands where the history began follows without a resync.
func TestForeign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := newFlaky()
		old, next := sinktest.NewSource(1, space.History{1}), sinktest.NewSource(1, space.History{2})
		old.Random(rng(1), 50)
		next.Random(rng(2), 50)
		p := open(t, datapump.Config{Sink: sink})
		add(t, p, old)
		flush(t, p)
		add(t, p, next)
		synctest.Wait()
		var foreign *datapump.ForeignError
		if s := p.Status().Partitions[0]; s.State != datapump.Stopped || !errors.As(s.Err, &foreign) {
			t.Errorf("fed with another history, the pump is %v: %v", s.State, s.Err)
		}
		holds(t, sink.Memory, old)
		taker := open(t, datapump.Config{Sink: sink, Takeover: true})
		add(t, taker, next)
		flush(t, taker)
		holds(t, sink.Memory, next)

		l := space.NewLoader(space.Loaded{ID: 1, History: space.History{3}, Origin: space.Position{History: space.History{2}, Seq: next.Last()}})
		img, _ := next.Cut(t.Context())
		for _, d := range img.Image.Definitions() {
			if err := l.Define(d); err != nil {
				t.Fatal(err)
			}
			img.Image.Scan(d.ID, func(e space.Entry) bool { return l.Add(d.ID, e) == nil })
		}
		loaded, err := l.Partition()
		if err != nil {
			t.Fatal(err)
		}
		cold := sinktest.SourceOf(loaded)
		cold.Random(rng(5), 50)
		add(t, p, cold)
		flush(t, p)
		holds(t, sink.Memory, cold)
		if n := p.Status().Stats.Resyncs; n != 0 {
			t.Errorf("a history that goes on where the sink stands took %d resyncs", n)
		}
	})
}

// Of two pumps that feed one sink, the one of the older epoch is refused from
// the moment the newer has fenced, and says so.
func TestTwoPumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := newFlaky()
		src := sinktest.NewSource(1, space.History{1})
		leader := open(t, datapump.Config{Sink: sink})
		src.Random(rng(1), 50)
		addSource(t, leader, 1, staleSource{src, src.Fence().Epoch})
		flush(t, leader)
		src.Apply(space.EpochCommand(0))
		next := open(t, datapump.Config{Sink: sink})
		add(t, next, src)
		flush(t, next)
		src.Random(rng(2), 50)
		leader.Notify(1)
		synctest.Wait()
		if s := leader.Status().Partitions[0]; s.State != datapump.Fenced || !errors.Is(s.Err, datapump.ErrFenced) {
			t.Errorf("the older leader's pump is %v: %v", s.State, s.Err)
		}
		next.Notify(1)
		flush(t, next)
		holds(t, sink.Memory, src)
	})
}

// A partition that gets a new leader while it is in the pump is fenced again
// before its changes go on, so that the sink knows the epoch that they are of.
func TestANewLeaderIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := newFlaky()
		src := sinktest.NewSource(1, space.History{1})
		p := open(t, datapump.Config{Sink: sink})
		src.Random(rng(1), 50)
		add(t, p, src)
		flush(t, p)
		before := src.Fence()
		src.Apply(space.EpochCommand(0))
		src.Random(rng(2), 50)
		flush(t, p)
		holds(t, sink.Memory, src)
		if got, want := p.Status().Partitions[0].Epoch, src.Fence().Epoch; got != want {
			t.Errorf("the pump feeds with epoch %d, the partition is at %d", got, want)
		}
		if _, err := sink.Fence(t.Context(), before); !errors.Is(err, datapump.ErrFenced) {
			t.Errorf("the sink lets the leader before come back: %v", err)
		}
	})
}

// staleSource is a source whose epoch stands still: a leader that has not heard.
type staleSource struct {
	*sinktest.Source
	epoch space.Epoch
}

func (s staleSource) Describe() datapump.Description {
	d := s.Source.Describe()
	d.Epoch = s.epoch
	return d
}

func addSource(t *testing.T, p *datapump.Pump, id space.PartitionID, s datapump.Source) {
	t.Helper()
	if err := p.Add(id, s); err != nil {
		t.Fatal(err)
	}
}

// While a sink is down, notifying never waits, backlog and lag grow, the breaker
// opens; when it is back, a small batch comes first and then everything.
func TestBreakerAndLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := newFlaky()
		src := sinktest.NewSource(1, space.History{1})
		src.Define(1)
		p := open(t, datapump.Config{Sink: sink, BatchChanges: 160, Chance: func() float64 { return 0 }})
		add(t, p, src)
		flush(t, p)
		sink.trouble(func() error { return errDown }, nil)
		start := time.Now()
		for i := range 400 {
			src.Put(1, fmt.Sprint(i), "value")
			p.Notify(1)
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("notifying waited %v for a sink that is down", took)
		}
		time.Sleep(time.Minute)
		s := p.Status()
		if x := s.Partitions[0]; s.Breaker != datapump.BreakerOpen || !errors.Is(s.Err, errDown) || x.BacklogChanges != 400 ||
			x.Lag != time.Minute || x.BacklogBytes == 0 {
			t.Errorf("a minute after the sink went down: %+v", s)
		}
		before := len(sink.sizes())
		sink.trouble(nil, nil)
		flush(t, p)
		if back := time.Since(start); back > time.Minute+15*time.Second {
			t.Errorf("the pump needed %v to notice that the sink is back", back-time.Minute)
		}
		sizes := sink.sizes()[before:]
		if len(sizes) != 4 || sizes[0] != 10 || sizes[1] != 160 {
			t.Errorf("after the break the batches had %v changes", sizes)
		}
		holds(t, sink.Memory, src)
		if s := p.Status(); s.Breaker != datapump.BreakerClosed || s.Err != nil || s.Partitions[0].Lag != 0 || s.Partitions[0].Err != nil {
			t.Errorf("after a flush: %+v", s)
		}
	})
}

// While a slow sink works, the next batch grows, up to the limit, and repeated
// changes of one key are folded.
func TestAdaptiveBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := newFlaky()
		sink.trouble(func() error { time.Sleep(time.Second); return nil }, nil)
		src := sinktest.NewSource(1, space.History{1})
		src.Define(1)
		p := open(t, datapump.Config{Sink: sink, BatchChanges: 500})
		add(t, p, src)
		flush(t, p)
		before := len(sink.sizes())
		for i := range 3000 {
			src.Put(1, fmt.Sprint(i%100), "value")
			p.Notify(1)
			time.Sleep(5 * time.Millisecond)
		}
		flush(t, p)
		sizes := sink.sizes()[before:]
		if len(sizes) > 20 || p.Status().Stats.Read != 3001 || sizes[2] != 100 {
			t.Errorf("3000 changes of 100 keys went in batches of %v", sizes)
		}
		holds(t, sink.Memory, src)
	})
}

// When more is there than fits into a batch, partitions take turns: one that fitted in
// part goes on as soon as the sink has that, and one that fills batches alone lets the
// others in between. Meanwhile the next batch is made of others.
func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := newFlaky()
		p := open(t, datapump.Config{Sink: sink, BatchChanges: 100})
		if err := p.Pause(t.Context()); err != nil {
			t.Fatal(err)
		}
		for id, changes := range []int{59, 59, 59, 349, 59} { // and the one that defines the space
			src := sinktest.NewSource(space.PartitionID(id), space.History{1})
			src.Define(1)
			for i := range changes {
				src.Put(1, fmt.Sprint(i), "")
			}
			add(t, p, src)
		}
		p.Resume()
		flush(t, p)
		if got, want := strings.Join(sink.turns(), " | "), "0:60 1:40 | 2:60 3:40 | 1:20 4:60 | 3:100 | 3:100 | 3:100 | 3:10"; got != want {
			t.Errorf("the batches were\n%s, want\n%s", got, want)
		}
	})
}

// A pump that lingers lets the changes of all partitions gather and hands them over
// together, folded, and no later than it says. Whoever waits for the sink waits for
// nothing else.
func TestLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const linger, partitions = 100 * time.Millisecond, 8
		sink := newFlaky()
		p := open(t, datapump.Config{Sink: sink, Linger: linger})
		var sources []*sinktest.Source
		for id := range space.PartitionID(partitions) {
			src := sinktest.NewSource(id, space.History{byte(id), 1})
			src.Define(1)
			sources = append(sources, src)
		}
		add(t, p, sources...)
		flush(t, p)
		put := func(i int) (space.PartitionID, space.Seq) {
			src := sources[i%partitions]
			src.Put(1, "hot", fmt.Sprint(i))
			id := src.Fence().Partition
			p.Notify(id)
			return id, src.Describe().Last
		}
		before := len(sink.sizes())
		for i := range 2000 {
			put(i)
			time.Sleep(time.Millisecond)
			synctest.Wait()
			for _, at := range p.Status().Partitions {
				if at.Lag > linger {
					t.Fatalf("a change of partition %d has waited for %v", at.Partition, at.Lag)
				}
			}
		}
		if sizes := sink.sizes()[before:]; len(sizes) < 20 || len(sizes) > 40 {
			t.Errorf("2000 changes of 2 s went in %d batches: %v", len(sizes), sizes)
		}
		for name, wait := range map[string]func(space.PartitionID, space.Seq) error{
			"Flush":       func(space.PartitionID, space.Seq) error { return p.Flush(t.Context()) },
			"WaitDurable": func(id space.PartitionID, seq space.Seq) error { return p.WaitDurable(t.Context(), id, seq) },
		} {
			id, seq := put(0)
			start := time.Now()
			if err := wait(id, seq); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(start); took != 0 {
				t.Errorf("%s waited %v for others", name, took)
			}
		}
		flush(t, p)
		for _, src := range sources {
			holds(t, sink.Memory, src)
		}
	})
}

// A command is never split, however large: it is a batch of its own.
func TestLargeCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := newFlaky()
		src := sinktest.NewSource(1, space.History{1})
		src.Define(1)
		c := space.Command{}
		for i := range 50 {
			c.Ops = append(c.Ops, space.Op{
				Code: space.OpWrite, Space: 1, Key: fmt.Append(nil, i), Value: []byte(strings.Repeat("x", 1000)),
			})
		}
		src.Apply(c)
		src.Put(1, "after", "")
		p := open(t, datapump.Config{Sink: sink, BatchChanges: 4, BatchBytes: 2000})
		add(t, p, src)
		flush(t, p)
		if got := fmt.Sprint(sink.sizes()); got != "[1 50 1]" {
			t.Errorf("a command of 50 changes went in batches of %s", got)
		}
		holds(t, sink.Memory, src)
	})
}

// A large command has its turn though others have many changes and share the batches,
// which they do when rows need each other.
func TestLargeCommandAmongOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := newFlaky()
		p := open(t, datapump.Config{Sink: sink, BatchChanges: 100})
		if err := p.Pause(t.Context()); err != nil {
			t.Fatal(err)
		}
		const large = 3
		for id := range space.PartitionID(large + 1) {
			src := sinktest.NewSource(id, space.History{1})
			src.Define(1)
			if id < large {
				for i := range 1000 {
					src.Put(1, fmt.Sprint(i), "")
				}
			} else {
				var c space.Command
				for i := range 50 {
					c.Ops = append(c.Ops, space.Op{Code: space.OpWrite, Space: 1, Key: fmt.Append(nil, i)})
				}
				src.Apply(c)
			}
			add(t, p, src)
		}
		calls := 0
		sink.trouble(func() error {
			if calls++; calls != large+2 { // the first batch, behind a fence of each
				return nil
			}
			return &datapump.RefusedError{Partition: 0, Seq: 30, Err: errMissing, Depends: true}
		}, nil)
		p.Resume()
		flush(t, p)
		turns := sink.turns()
		at := slices.IndexFunc(turns, func(s string) bool { return strings.Contains(s, fmt.Sprintf("%d:50", large)) })
		if at < 0 || at > 10 {
			t.Errorf("the large command is in batch %d of %d:\n%s", at, len(turns), strings.Join(turns, " | "))
		}
	})
}

// A pause ends after the call under way; nothing moves until it is over.
func TestPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := newFlaky()
		sink.trouble(func() error { time.Sleep(time.Second); return nil }, nil)
		p := open(t, datapump.Config{Sink: sink, BatchChanges: 4})
		var sources []*sinktest.Source
		for id := range space.PartitionID(4) {
			src := sinktest.NewSource(id, space.History{1})
			src.Random(rng(uint64(id)), 200)
			sources = append(sources, src)
		}
		add(t, p, sources...)
		time.Sleep(9500 * time.Millisecond)
		start := time.Now()
		if err := p.Pause(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took != 500*time.Millisecond {
			t.Errorf("the pause began after %v", took)
		}
		before := p.Watermarks()
		time.Sleep(time.Hour)
		if now := p.Watermarks(); !slices.Equal(now, before) || !p.Status().Paused {
			t.Errorf("during the pause the watermarks went from %v to %v", before, now)
		}
		p.Resume()
		flush(t, p)
		for _, src := range sources {
			holds(t, sink.Memory, src)
		}
	})
}

// While the sink writes a full batch, the next one is read.
func TestReadsMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, changes = 5, 10
		sink := newFlaky()
		sink.trouble(func() error { time.Sleep(time.Second); return nil }, nil)
		p := open(t, datapump.Config{Sink: sink, BatchChanges: changes})
		if err := p.Pause(t.Context()); err != nil {
			t.Fatal(err)
		}
		for id := range space.PartitionID(partitions) {
			src := sinktest.NewSource(id, space.History{1})
			src.Define(1)
			for i := range changes - 1 {
				src.Put(1, fmt.Sprint(i), "")
			}
			addSource(t, p, id, slowSource{src})
		}
		p.Resume()
		start := time.Now()
		flush(t, p)
		// Each partition is fenced, then read, then written.
		if took, want := time.Since(start), (2*partitions+1)*time.Second; took != want {
			t.Errorf("%d batches took %v, want %v", partitions, took, want)
		}
	})
}

// slowSource is a source that takes a second to be read.
type slowSource struct{ *sinktest.Source }

func (s slowSource) Read(dst []space.Change, after space.Seq, maxBytes int) ([]space.Change, error) {
	time.Sleep(time.Second)
	return s.Source.Read(dst, after, maxBytes)
}

// Closing cancels a call that hangs and gives up a resync; a flush that waits is
// told, as is one whose partition is removed.
func TestCloseAndRemove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := &hanging{Memory: sinktest.NewMemory()}
		src := sinktest.NewSource(1, space.History{1})
		src.Define(1)
		src.Put(1, "key", "value")
		p := open(t, datapump.Config{Sink: sink, CallTimeout: time.Hour})
		add(t, p, src)
		flushed := make(chan error, 1)
		go func() { flushed <- p.Flush(t.Context()) }()
		synctest.Wait()
		p.Remove(1)
		if err := <-flushed; !errors.Is(err, datapump.ErrRemoved) {
			t.Errorf("a flush of a partition that was removed ends with %v", err)
		}
		add(t, p, src)
		go func() { flushed <- p.Flush(t.Context()) }()
		synctest.Wait()
		p.Close()
		p.Close()
		if err := <-flushed; !errors.Is(err, datapump.ErrClosed) {
			t.Errorf("a flush ends with %v when the pump is closed", err)
		}
		if err := p.Add(2, src); !errors.Is(err, datapump.ErrClosed) {
			t.Errorf("adding to a closed pump ends with %v", err)
		}
	})
}

// A partition that has been removed is not kept in memory, even if the pump has nothing to do afterwards.
func TestARemovedSourceIsFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := open(t, datapump.Config{Sink: sinktest.NewMemory()})
		src := sinktest.NewSource(1, space.History{1})
		src.Define(1)
		add(t, p, src)
		flush(t, p)
		src.Put(1, "key", "value")
		p.Notify(1)
		flush(t, p)
		removed := weak.Make(src)
		p.Remove(1)
		synctest.Wait()
		if runtime.GC(); removed.Value() != nil {
			t.Error("the pump still refers to the source")
		}
	})
}

// hanging is a sink whose batches take as long as they may.
type hanging struct{ *sinktest.Memory }

func (h *hanging) Apply(ctx context.Context, _ *datapump.Batch) error {
	<-ctx.Done()
	return ctx.Err()
}

// What a sink of some spaces gets is decided when the space is known, not before: the
// partition waits, and then nothing is missing, whether changes or an image bring it.
func TestSpaceNotKnownYet(t *testing.T) {
	for name, trimmed := range map[string]bool{"from changes": false, "from an image": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				src, other := sinktest.NewSource(1, space.History{1}), sinktest.NewSource(2, space.History{2})
				src.Define(7)
				src.Put(7, "a", "1")
				if trimmed {
					src.Trim(src.Last())
				}
				other.Define(1)
				other.Put(1, "b", "1")
				var known atomic.Bool
				sink := newFlaky()
				p := open(t, datapump.Config{Sink: sink, Wants: func(id space.ID) (bool, error) {
					if id == 7 && !known.Load() {
						return false, datapump.ErrUnknownSpace
					}
					return true, nil
				}})
				add(t, p, src, other)
				time.Sleep(time.Minute)
				holds(t, sink.Memory, other)
				if has, at := sink.Read(1); at.Seq != 0 || has.Len() != 0 {
					t.Fatalf("the sink stands at %v and holds\n%s", at, has)
				}
				known.Store(true)
				flush(t, p)
				holds(t, sink.Memory, src)
			})
		})
	}
}

// Who flushes after asking for a resync waits for its end.
func TestFlushAfterResync(t *testing.T) {
	src := sinktest.NewSource(3, space.History{3})
	src.Define(1)
	p := open(t, datapump.Config{Sink: sinktest.NewMemory()})
	add(t, p, src)
	flush(t, p)
	if err := errors.Join(p.Pause(t.Context()), p.Resync()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := p.Flush(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("before the resync has begun: %v", err)
	}
	p.Resume()
	flush(t, p)
	if n := p.Status().Stats.Resyncs; n != 1 {
		t.Errorf("there were %d resyncs", n)
	}
}

// A resync that was asked for is made, however often it fails: before, nobody is told that
// the sink has everything. The sink could go on from the changelog, so it does not ask for
// one itself; in the second case it holds another history, which only the resync replaces.
func TestResyncFails(t *testing.T) {
	for name, other := range map[string]bool{"the sink is as far as the partition": false, "the sink has another history": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sink := newFlaky()
				p := open(t, datapump.Config{Sink: sink})
				src := sinktest.NewSource(3, space.History{3})
				src.Define(1)
				src.Put(1, "a", "1")
				add(t, p, src)
				flush(t, p)
				if other {
					src = sinktest.NewSource(3, space.History{4})
					src.Define(1)
					add(t, p, src)
					synctest.Wait()
				}
				steps := 0
				sink.trouble(func() error {
					switch steps++; steps {
					case 2, 5: // writes of the image, behind its beginning and a fence
						return errDown
					case 8:
						return &datapump.PartitionError{Partition: 3, Err: errDown}
					}
					return nil
				}, nil)
				if err := p.Resync(); err != nil {
					t.Fatal(err)
				}
				flush(t, p)
				if n := p.Status().Stats.Resyncs; n != 1 || steps < 8 {
					t.Errorf("after %d calls of the sink there were %d resyncs", steps, n)
				}
				holds(t, sink.Memory, src)
			})
		})
	}
}

// A sink that cannot take an image follows all the same with what it has, and the status
// says what is wrong with the image.
func TestFollowsWithoutItsImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := newFlaky()
		p := open(t, datapump.Config{Sink: sink})
		src := sinktest.NewSource(3, space.History{3})
		src.Define(1)
		add(t, p, src)
		flush(t, p)
		images := 0
		sink.begin = func() error { images++; return errMissing }
		if err := p.Resync(); err != nil {
			t.Fatal(err)
		}
		for i := range 60 {
			src.Put(1, fmt.Sprint(i), "")
			p.Notify(3)
			time.Sleep(time.Minute)
			if _, at := sink.Read(3); at.Seq != src.Last() {
				t.Fatalf("after %d minutes the sink is at %d of %d", i, at.Seq, src.Last())
			}
		}
		if err := p.Status().Partitions[0].Err; !errors.Is(err, errMissing) {
			t.Errorf("the status says %v", err)
		}
		if images < 10 || images > 40 {
			t.Errorf("in an hour %d images were begun", images)
		}
		sink.begin = func() error { return nil }
		flush(t, p)
		if n := p.Status().Stats.Resyncs; n != 1 {
			t.Errorf("there were %d resyncs", n)
		}
	})
}

// slowFinish takes 20 µs for every entry of a resync that it puts in force.
type slowFinish struct{ *sinktest.Memory }

func (s slowFinish) BeginResync(ctx context.Context, to datapump.Target) (datapump.Resync, error) {
	r, err := s.Memory.BeginResync(ctx, to)
	return &slowResync{Resync: r}, err
}

type slowResync struct {
	datapump.Resync
	entries int
}

func (r *slowResync) Write(ctx context.Context, def *space.Definition, entries []space.Entry) error {
	r.entries += len(entries)
	return r.Resync.Write(ctx, def, entries)
}

func (r *slowResync) Finish(ctx context.Context, dead []datapump.DeadLetter) error {
	select {
	case <-time.After(time.Duration(r.entries) * 20 * time.Microsecond):
		return r.Resync.Finish(ctx, dead)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// However large a partition is, its resync comes to an end: the sink gets time for the
// last step by the number of entries.
func TestResyncOfALargePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := sinktest.NewSource(1, space.History{1})
		src.Define(1)
		for i := range 120_000 {
			src.Put(1, strconv.Itoa(i), "x")
		}
		src.Trim(src.Last())
		sink := slowFinish{sinktest.NewMemory()}
		p := open(t, datapump.Config{Sink: sink, CallTimeout: time.Second})
		add(t, p, src)
		flush(t, p)
		holds(t, sink.Memory, src)
	})
}
