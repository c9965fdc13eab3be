package writer_test

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/writer"
	"github.com/spacegrid/spacegrid/writer/writertest"
)

// openStore opens a store in fs that fails the test if its disk does.
func openStore(t testing.TB, fs vfs.FS) *store.Store {
	t.Helper()
	s, err := store.Open(store.Config{
		Dir: "store", FS: fs, MemTableBytes: 1 << 20,
		OnFatal: func(err error) { t.Errorf("the disk failed: %v", err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// The writer keeps the contract of a sink.
func TestContract(t *testing.T) {
	create := func(t *testing.T) sinktest.Opened {
		fs := vfs.NewMem()
		var open func() sinktest.Opened
		open = func() sinktest.Opened {
			s := openStore(t, fs)
			return sinktest.Opened{
				Sink: writer.New(s, nil),
				Read: func(p space.PartitionID) (sinktest.Content, space.Position) { return writertest.Content(t, s, p) },
				Reopen: func() sinktest.Opened {
					if err := s.Close(); err != nil {
						t.Error(err)
					}
					return open()
				},
			}
		}
		return open()
	}
	sinktest.Run(t, create)
	sinktest.RunStructures(t, create)
}

// A pump over a store leaves exactly the partition's content in it.
func TestPumpToStore(t *testing.T) {
	src := sinktest.NewSource(7, space.History{7})
	s := openStore(t, vfs.NewMem())
	pump, err := datapump.Open(datapump.Config{Name: "store", Sink: writer.New(s, nil)})
	if err != nil {
		t.Fatal(err)
	}
	defer pump.Close()
	if err := pump.Add(7, src); err != nil {
		t.Fatal(err)
	}
	rng := newRand(1)
	for range 20 {
		src.Random(rng, 50)
		pump.Notify(7)
	}
	if err := pump.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	got, at := writertest.Content(t, s, 7)
	if want := src.At(src.Last()); got.String() != want.String() || at.Seq != src.Last() {
		t.Fatalf("store at %d:\n%s\npartition at %d:\n%s", at.Seq, got, src.Last(), want)
	}
}

// A partition that is dropped leaves nothing behind, and others are not touched.
func TestDrop(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	w := writer.New(s, nil)
	sources := []*sinktest.Source{sinktest.NewSource(7, space.History{7}), sinktest.NewSource(8, space.History{8})}
	for _, src := range sources {
		src.Random(newRand(1), 50)
		if _, err := w.Fence(t.Context(), src.Fence()); err != nil {
			t.Fatal(err)
		}
		if err := w.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{src.Section(0, src.Last())}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Forget(t.Context(), 7); err != nil {
		t.Fatal(err)
	}
	if c, at := writertest.Content(t, s, 7); len(c) != 0 || at != (space.Position{}) {
		t.Errorf("of the dropped partition %v is left at %v", c, at)
	}
	if c, at := writertest.Content(t, s, 8); c.String() != sources[1].At(at.Seq).String() || at.Seq != sources[1].Last() {
		t.Errorf("the other partition stands at %v with\n%s", at, c)
	}
}

// A refused change reads back as it was kept over a restart of the store, and its
// partition's dropping takes it along.
func TestLettersRest(t *testing.T) {
	fs := vfs.NewMem()
	s := openStore(t, fs)
	src := sinktest.NewSource(7, space.History{7})
	src.Define(1)
	src.Put(1, "key", "value")
	w := writer.New(s, nil)
	if _, err := w.Fence(t.Context(), src.Fence()); err != nil {
		t.Fatal(err)
	}
	section := src.Section(0, src.Last())
	c := section.Changes[1]
	section.Changes = section.Changes[:1]
	want := datapump.DeadLetter{
		Seq: c.Seq, Reason: "no", Space: 1, Key: []byte("key"), Change: c.Append(nil), At: time.Unix(1, 2),
	}
	section.Dead = []datapump.DeadLetter{want}
	if err := w.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{section}}); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	w = writer.New(openStore(t, fs), nil)
	letters, err := w.List(t.Context(), datapump.LetterID{}, 10)
	if err != nil || len(letters) != 1 || !reflect.DeepEqual(letters[0], datapump.Letter{Partition: 7, DeadLetter: want}) {
		t.Fatalf("the letters are %+v, %v; want %+v", letters, err, want)
	}
	if err := w.Forget(t.Context(), 7); err != nil {
		t.Fatal(err)
	}
	if letters, err := w.List(t.Context(), datapump.LetterID{}, 10); err != nil || len(letters) != 0 {
		t.Fatalf("of a partition that was dropped, %+v is left, %v", letters, err)
	}
}

// What keeps an old leader out is on the disk when it is answered, if pumps outlive
// the writer: after a power failure the old leader is refused as before.
func TestSharedFenceIsDurable(t *testing.T) {
	fs := vfs.NewCrashableMem()
	src := sinktest.NewSource(7, space.History{7})
	src.Random(newRand(1), 20)
	old := src.Section(0, src.Last())
	w := writer.NewShared(openStore(t, fs), nil, "")
	if _, err := w.Fence(t.Context(), src.Fence()); err != nil {
		t.Fatal(err)
	}
	src.Apply(space.EpochCommand(0))
	if _, err := w.Fence(t.Context(), src.Fence()); err != nil {
		t.Fatal(err)
	}
	w = writer.NewShared(openStore(t, fs.CrashClone(vfs.CrashCloneCfg{})), nil, "")
	if err := w.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{old}}); !errors.Is(err, datapump.ErrFenced) {
		t.Fatalf("the old leader's batch is answered with %v", err)
	}
}

// A store that gets one more space than before, because somebody has changed what its
// sink is to have, gets all of it and is not taken for a damaged one.
func TestOneMoreSpace(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	src := sinktest.NewSource(5, space.History{5})
	src.Define(1)
	src.Define(2)
	for _, all := range []bool{false, true} {
		src.Put(2, "key", "value")
		pump, err := datapump.Open(datapump.Config{Sink: writer.New(s, nil), Wants: func(id space.ID) (bool, error) { return all || id == 1, nil }})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if err := errors.Join(pump.Add(5, src), pump.Flush(ctx), pump.Close()); err != nil {
			t.Fatal(err)
		}
		cancel()
	}
	got, at := writertest.Content(t, s, 5)
	if want := src.At(src.Last()); got.String() != want.String() || at.Seq != src.Last() {
		t.Errorf("store at %d:\n%s\npartition at %d:\n%s", at.Seq, got, src.Last(), want)
	}
}

// What was written under other settings is replaced before anything goes on, and whoever
// comes with the earlier ones then is refused in turn.
func TestOtherSettings(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	src := sinktest.NewSource(7, space.History{7})
	src.Define(1)
	src.Put(1, "a", "old")
	all, some := writer.NewShared(s, nil, ""), writer.NewShared(s, nil, "space-1")
	feed := func(w *writer.Writer) {
		t.Helper()
		pump, err := datapump.Open(datapump.Config{Name: "archive", Sink: w})
		if err != nil {
			t.Fatal(err)
		}
		defer pump.Close()
		if err := errors.Join(pump.Add(7, src), pump.Flush(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	feed(all)
	src.Put(1, "b", "new")
	outdated := func(what string, err error) {
		t.Helper()
		if _, ok := errors.AsType[*datapump.OutdatedError](err); !ok {
			t.Errorf("%s under other settings is answered with %v", what, err)
		}
	}
	_, err := some.Fence(t.Context(), src.Fence())
	outdated("a fence", err)
	section := src.Section(src.Last()-1, src.Last())
	outdated("a batch", some.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{section}}))
	outdated("a replay", some.Replay(t.Context(), datapump.LetterID{Partition: 7, Seq: 1}))

	feed(some)
	if got, at := writertest.Content(t, s, 7); got.String() != src.At(at.Seq).String() || at.Seq != src.Last() {
		t.Errorf("the store has, up to %d,\n%s", at.Seq, got)
	}
	if _, err := some.Fence(t.Context(), src.Fence()); err != nil {
		t.Errorf("the settings that the rows were written under are refused: %v", err)
	}
	_, err = all.Fence(t.Context(), src.Fence())
	outdated("a fence", err)
}

// A change of a kind that only later members have is refused, and is no damage of the
// store that it did not reach.
func TestAnUnknownChangeIsNoDamage(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	w := writer.New(s, nil)
	history := space.History{7}
	if _, err := w.Fence(t.Context(), datapump.Fence{Partition: 1, History: history, Epoch: 1}); err != nil {
		t.Fatal(err)
	}
	def := space.Definition{ID: 1, Name: "things", Shape: space.ShapeBytes}
	section := func(after space.Seq, c space.Change) *datapump.Batch {
		c.Seq, c.Space = after+1, 1
		return &datapump.Batch{Sections: []datapump.Section{
			{Partition: 1, History: history, Epoch: 1, After: after, Through: after + 1, Changes: []space.Change{c}},
		}}
	}
	if err := w.Apply(t.Context(), section(0, space.Change{Op: space.Defined, Value: space.AppendDefinition(nil, &def)})); err != nil {
		t.Fatal(err)
	}
	if err := w.Apply(t.Context(), section(1, space.Change{Op: 99, Key: []byte("key")})); err == nil || !strings.Contains(err.Error(), "same version") {
		t.Errorf("an unknown change: %v", err)
	}
	if err := w.Apply(t.Context(), section(1, space.Change{Op: space.Written, Key: []byte("key"), Order: 1})); err != nil {
		t.Errorf("the next one: %v", err)
	}
}
