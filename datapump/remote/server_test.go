package remote_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/remote"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// stub is a sink that a test gives a say in a call.
type stub struct {
	*sinktest.Memory
	apply func(ctx context.Context) error // before the batch is written
}

func (s *stub) Apply(ctx context.Context, b *datapump.Batch) error {
	if s.apply != nil {
		if err := s.apply(ctx); err != nil {
			return err
		}
	}
	return s.Memory.Apply(ctx, b)
}

// only serves one sink to every member.
func only(sink remote.FullSink) func(remote.Greeting) (remote.FullSink, error) {
	return func(remote.Greeting) (remote.FullSink, error) { return sink, nil }
}

// serve serves a sink at host "writer" until the end of the test.
func serve(t *testing.T, n *wire.Network, cfg remote.ServerConfig) *remote.Server {
	t.Helper()
	l, err := n.Listen("writer")
	if err != nil {
		t.Fatal(err)
	}
	s, err := remote.Serve(l, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// open returns the end of a member, on a host of its name.
func open(t *testing.T, n *wire.Network, member string) *remote.Sink {
	t.Helper()
	s, err := remote.Open(remote.Config{
		Addr: "writer", Dial: n.Dialer(member), Greeting: remote.Greeting{Cluster: "c", Member: member, Sink: "archive"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func batchOf(src *sinktest.Source) *datapump.Batch {
	return &datapump.Batch{Sections: []datapump.Section{src.Section(0, src.Last())}}
}

// A batch that was not answered in time is still being written: the fence that asks
// how far the sink came waits for it, on whatever connection it comes.
func TestNothingOvertakesAFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := wire.NewNetwork()
		far := &stub{Memory: sinktest.NewMemory(), apply: func(context.Context) error {
			time.Sleep(7 * time.Second) // a disk that takes its time, whatever the caller wants
			return nil
		}}
		serve(t, n, remote.ServerConfig{Sink: only(far)})
		s := open(t, n, "m1")
		src := sinktest.NewSource(3, space.History{3})
		src.Define(1)
		if _, err := s.Fence(t.Context(), src.Fence()); err != nil {
			t.Fatal(err)
		}
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var lost *remote.LostError
		if err := s.Apply(short, batchOf(src)); !errors.As(err, &lost) || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("a batch that takes too long ends with %v", err)
		}
		if standing, err := s.Fence(t.Context(), src.Fence()); err != nil || standing.Seq != src.Last() {
			t.Fatalf("the sink stands at %d of %d, %v", standing.Seq, src.Last(), err)
		}
	})
}

// A server that is stopped finishes the transaction under way.
func TestCloseFinishesTheTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := wire.NewNetwork()
		far := &stub{Memory: sinktest.NewMemory(), apply: func(context.Context) error { time.Sleep(time.Second); return nil }}
		server := serve(t, n, remote.ServerConfig{Sink: only(far)})
		s := open(t, n, "m1")
		src := sinktest.NewSource(3, space.History{3})
		src.Define(1)
		if _, err := s.Fence(t.Context(), src.Fence()); err != nil {
			t.Fatal(err)
		}
		applied := make(chan error, 1)
		go func() { applied <- s.Apply(t.Context(), batchOf(src)) }()
		synctest.Wait()
		server.Close()
		if _, at := far.Read(3); at.Seq != src.Last() {
			t.Errorf("the sink was left at %d of %d", at.Seq, src.Last())
		}
		<-applied
		var away *remote.AwayError
		if _, err := s.Fence(t.Context(), src.Fence()); !errors.As(err, &away) {
			t.Errorf("afterwards a fence ends with %v", err)
		}
	})
}

// chain writes the types and words of an error and of what it wraps.
func chain(err error) string {
	var b strings.Builder
	for ; err != nil; err = errors.Unwrap(err) {
		fmt.Fprintf(&b, "%T(%v) ", err, err)
	}
	return b.String()
}

// What a pump branches on arrives as what it is, and what people read as it was.
func TestErrorsCross(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var next error
		n := wire.NewNetwork()
		serve(t, n, remote.ServerConfig{Sink: only(&stub{Memory: sinktest.NewMemory(), apply: func(context.Context) error { return next }})})
		s := open(t, n, "m1")
		about := func(err error) error { return &datapump.PartitionError{Partition: 7, Err: err} }
		for _, next = range []error{
			&datapump.ForeignError{Partition: 7, Stored: space.Position{History: space.History{1}, Seq: 4}, Offered: space.History{2}},
			&datapump.ForeignError{Partition: 7, Offered: space.History{2}},
			&datapump.GapError{Partition: 7, Has: 4, After: 9},
			about(&datapump.GapError{Partition: 7, Has: 4, After: 9}),
			about(&datapump.RefusedError{Partition: 7, Seq: 5, Err: errors.New("no such column")}),
			about(errors.New("out of space")),
			errors.New("the disk is full"),
		} {
			if err := s.Apply(t.Context(), &datapump.Batch{}); chain(err) != chain(next) {
				t.Errorf("%s arrives as %s", chain(next), chain(err))
			}
		}
		for _, sentinel := range []error{
			datapump.ErrFenced, datapump.ErrSettled, datapump.ErrNoLetter, datapump.ErrParked, datapump.ErrNoResync, datapump.ErrNoDeadLetters,
		} {
			for _, next = range []error{sentinel, about(sentinel), about(fmt.Errorf("here: %w: epoch 9", sentinel))} {
				if err := s.Apply(t.Context(), &datapump.Batch{}); chain(err) != chain(next) || !errors.Is(err, sentinel) {
					t.Errorf("%s arrives as %s", chain(next), chain(err))
				}
			}
		}
	})
}

// A batch that was written but for some partitions arrives as that: the pump moves the
// watermarks of the others.
func TestPartlyRefusedCrosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := wire.NewNetwork()
		refused := []*datapump.RefusedError{
			{Partition: 2, Seq: 5, Err: errors.New("no such customer"), Depends: true},
			{Partition: 7, Seq: 9, Err: errors.New(strings.Repeat("x", 5000))},
		}
		serve(t, n, remote.ServerConfig{Sink: only(&stub{Memory: sinktest.NewMemory(), apply: func(context.Context) error {
			return &datapump.PartlyRefusedError{Refused: refused}
		}})})
		partly, ok := errors.AsType[*datapump.PartlyRefusedError](open(t, n, "m1").Apply(t.Context(), &datapump.Batch{}))
		if !ok || len(partly.Refused) != len(refused) {
			t.Fatalf("it arrives as %v", partly)
		}
		for i, got := range partly.Refused {
			want := refused[i]
			if got.Partition != want.Partition || got.Seq != want.Seq || got.Depends != want.Depends || !strings.HasPrefix(want.Err.Error(), got.Err.Error()) || len(got.Err.Error()) < 16 {
				t.Errorf("%+v arrives as %+v", want, got)
			}
		}
	})
}

// A rejected member is told why, and what to do.
func TestWrongPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := wire.NewNetwork()
		s := open(t, n, "m1")
		says := func(words string) {
			t.Helper()
			if _, err := s.Fence(t.Context(), datapump.Fence{}); err == nil || !strings.Contains(err.Error(), words) {
				t.Errorf("it says %v, want %q", err, words)
			}
		}
		says("no writer answers at writer")
		l, err := n.Listen("writer")
		if err != nil {
			t.Fatal(err)
		}
		member := wire.NewMux(l, wire.MuxConfig{}) // as a member has it, which serves no sinks
		says("is not a writer")
		member.Close()
		serve(t, n, remote.ServerConfig{Sink: func(g remote.Greeting) (remote.FullSink, error) {
			return nil, fmt.Errorf("it keeps another one than %s of %s", g.Sink, g.Cluster)
		}})
		says("does not take this sink: it keeps another one than archive of c")
	})
}

// A batch of large entries travels in pieces and is one transaction. One that is
// larger than the bound is refused, and the next one is taken.
func TestLargeBatch(t *testing.T) {
	far := sinktest.NewMemory()
	synctest.Test(t, func(t *testing.T) {
		n := wire.NewNetwork()
		serve(t, n, remote.ServerConfig{Sink: only(far), RequestBytes: 5 << 20})
		s := open(t, n, "m1")
		src := sinktest.NewSource(3, space.History{3})
		src.Define(1)
		for i := range 4 {
			src.Put(1, fmt.Sprint(i), strings.Repeat("x", space.MaxValueBytes))
		}
		if _, err := s.Fence(t.Context(), src.Fence()); err != nil {
			t.Fatal(err)
		}
		b := batchOf(src)
		src.Put(1, "one", strings.Repeat("x", space.MaxValueBytes))
		src.Put(1, "more", "")
		if err := s.Apply(t.Context(), batchOf(src)); err == nil || !strings.Contains(err.Error(), "more than the 5242880 bytes") {
			t.Fatalf("a batch above the bound is answered with %v", err)
		}
		if err := s.Apply(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		if got, at := far.Read(3); got.String() != src.At(at.Seq).String() || at.Seq != b.Sections[0].Through {
			t.Error("it arrived as something else")
		}
	})
}

// Letters are listed in order, as many as were asked for.
func TestList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := wire.NewNetwork()
		serve(t, n, remote.ServerConfig{Sink: only(sinktest.NewMemory())})
		s := open(t, n, "m1")
		src := sinktest.NewSource(3, space.History{3})
		src.Define(1)
		for i := range 50 {
			src.Put(1, fmt.Sprint(i), "x")
		}
		x := src.Section(0, src.Last())
		for i := range x.Changes[1:] {
			c := &x.Changes[i+1]
			x.Dead = append(x.Dead, datapump.DeadLetter{Seq: c.Seq, Reason: "no", Space: 1, Key: c.Key, Change: c.Append(nil), At: time.Unix(9, 0)})
		}
		x.Changes = x.Changes[:1]
		if _, err := s.Fence(t.Context(), src.Fence()); err != nil {
			t.Fatal(err)
		}
		if err := s.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{x}}); err != nil {
			t.Fatal(err)
		}
		letters, err := s.List(t.Context(), datapump.LetterID{Partition: 3, Seq: x.Dead[4].Seq}, 37)
		if err != nil || len(letters) != 37 {
			t.Fatalf("%d letters, %v", len(letters), err)
		}
		for i := range letters {
			if want := (datapump.Letter{Partition: 3, DeadLetter: x.Dead[i+5]}); !reflect.DeepEqual(letters[i], want) {
				t.Fatalf("letter %d is %+v, want %+v", i, letters[i], want)
			}
		}
	})
}

// That a sink went away is known at once, though there is nothing to write. If it
// comes back empty it is filled again, though nothing has changed meanwhile.
func TestEmptyReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := wire.NewNetwork()
		server := serve(t, n, remote.ServerConfig{Sink: only(sinktest.NewMemory())})
		var pump *datapump.Pump
		s, err := remote.Open(remote.Config{
			Addr: "writer", Dial: n.Dialer("m1"), Greeting: remote.Greeting{Cluster: "c", Member: "m1", Sink: "archive"},
			OnLost: func() { pump.Refence() },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if pump, err = datapump.Open(datapump.Config{Sink: s}); err != nil {
			t.Fatal(err)
		}
		defer pump.Close()
		sources := []*sinktest.Source{sinktest.NewSource(0, space.History{1}), sinktest.NewSource(1, space.History{2})}
		for i, src := range sources {
			src.Random(rand.New(rand.NewPCG(1, uint64(i))), 50)
			if err := pump.Add(space.PartitionID(i), src); err != nil {
				t.Fatal(err)
			}
		}
		if err := pump.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		sources[0].Trim(sources[0].Last())
		server.Close()
		synctest.Wait()
		var away *remote.AwayError
		if err := pump.Status().Err; !errors.As(err, &away) {
			t.Errorf("the status says %v", err)
		}
		empty := sinktest.NewMemory()
		serve(t, n, remote.ServerConfig{Sink: only(empty)})
		if err := pump.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		for i, src := range sources {
			if got, _ := empty.Read(space.PartitionID(i)); got.String() != src.At(src.Last()).String() {
				t.Errorf("partition %d has\n%s", i, got)
			}
		}
	})
}
