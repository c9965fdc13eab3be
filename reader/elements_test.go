package reader_test

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
	"github.com/spacegrid/spacegrid/reader"
)

// Structures come back from a store with all their elements, directly and through the stream for another member.
func TestStructuresAreLoaded(t *testing.T) {
	src, s := sinktest.NewSource(2, space.History{2}), openStore(t, vfs.NewMem())
	src.Define(1)
	src.RandomStructures(rng(1), 300)
	longest := bytes.Repeat([]byte("x"), structure.MaxElementBytes)
	op := structop.Op([]byte("large"), &structure.Put{Kind: structure.Set, Elements: []structure.Element{{ID: longest}, {ID: longest[1:]}}})
	op.Space = 1
	src.Apply(space.Command{Ops: []space.Op{op}})
	pump(t, s, src)
	begin := space.Beginning{History: space.History{9}}
	loaded, err := reader.New(s).Load(t.Context(), 2, begin)
	if err != nil {
		t.Fatal(err)
	}
	same(t, loaded, src)
	var stream bytes.Buffer
	if _, err := reader.New(s).Export(t.Context(), 2, &stream); err != nil {
		t.Fatal(err)
	}
	if loaded, err = reader.Import(&stream, begin); err != nil {
		t.Fatal(err)
	}
	same(t, loaded, src)
}
