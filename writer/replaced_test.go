package writer_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/writer"
	"github.com/spacegrid/spacegrid/writer/writertest"
)

// written gives a new store all changes of a source, those of its definitions in one section and the
// rest in another. It fails the test unless the store holds what the source does, and returns the
// bytes of the store's files.
func written(t *testing.T, src *sinktest.Source, defined space.Seq) (size int64) {
	t.Helper()
	fs := vfs.NewMem()
	s := openStore(t, fs)
	w := writer.New(s, nil)
	if _, err := w.Fence(t.Context(), src.Fence()); err != nil {
		t.Fatal(err)
	}
	for _, section := range []datapump.Section{src.Section(0, defined), src.Section(defined, src.Last())} {
		if err := w.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{section}}); err != nil {
			t.Fatal(err)
		}
	}
	if got, _ := writertest.Content(t, s, 7); got.String() != src.At(src.Last()).String() {
		t.Fatalf("store:\n%s\npartition:\n%s", got, src.At(src.Last()))
	}
	names, _ := fs.List("store")
	for _, name := range names {
		if info, err := fs.Stat("store/" + name); err == nil {
			size += info.Size()
		}
	}
	return size
}

// Of transactions that all write one entry, a section leaves one row of it on the disk.
func TestAHotEntryIsWrittenOnce(t *testing.T) {
	src := sinktest.NewSource(7, space.History{7})
	src.Define(1)
	const calls, hall = 300, 2000
	for i := range calls {
		src.Apply(space.Command{Ops: []space.Op{
			{Code: space.OpWrite, Space: 1, Key: []byte("hall"), Value: fmt.Append(nil, i, strings.Repeat("x", hall))},
			{Code: space.OpWrite, Space: 1, Key: fmt.Append(nil, "seat", i)},
		}})
	}
	if size := written(t, src, 1); size > calls*hall/4 {
		t.Errorf("the store has %d bytes", size)
	}
}

// Whatever transactions do to a few entries of two spaces, the store ends with what they leave.
func TestReplacedRowsAreNotMissed(t *testing.T) {
	for seed := range uint64(40) {
		src, rng := sinktest.NewSource(7, space.History{7}), newRand(seed)
		src.Define(1)
		src.Define(2)
		for i := range 60 {
			var c space.Command
			for range 1 + rng.IntN(3) {
				o := space.Op{Code: space.OpWrite, Space: space.ID(1 + rng.IntN(2)), Key: fmt.Append(nil, rng.IntN(6)), Value: fmt.Append(nil, i)}
				if n := rng.IntN(20); n < 5 {
					o.Code, o.Value = space.OpTake, nil
				} else if n == 5 {
					o.Code, o.Value = space.OpClaim, nil
				}
				c.Ops = append(c.Ops, o)
			}
			src.Apply(c)
		}
		written(t, src, 2)
	}
}
