package redisdata

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// A value becomes what ordinary commands would make of it in that database, in steps of bounded size, or is refused with the reason.
func TestConvert(t *testing.T) {
	usual, old := NewDatabase(1, space.NewestLevel), NewDatabase(1, space.LevelStructures-1)
	queried, eventual, bytesOnly := usual, usual, usual
	queried.Def.LargeHashes, eventual.Def.Mode, bytesOnly.Def.Shape = false, space.Eventual, space.ShapeBytes
	for _, test := range []struct {
		db      Database
		kind    structure.Kind
		n, size int
		want    string
	}{
		{usual, rdb.String, 1, 1 << 20, "entry"},
		{usual, structure.Map, structure.SmallHash, 1, "entry"},
		{usual, structure.Map, structure.SmallHash + 1, 1, "remove 513"},
		{queried, structure.Map, structure.SmallHash + 1, 1, "entry"},
		{queried, structure.Map, 3, 600_000, "remove 2 1"},
		{usual, structure.Map, 2, 700_000, "remove 2"},
		{usual, structure.List, 2*chunkElements + 1, 0, "remove 16384 16384 1"},
		{usual, structure.Set, 0, 0, ErrEmpty.Error()},
		{old, structure.Map, 5000, 1, "entry"},
		{old, structure.List, 1, 1, "a list needs a grid at level 10"},
		{eventual, structure.List, 1, 1, `space "db1" cannot hold lists, sets, sorted sets, maps or streams`},
		{eventual, rdb.String, 1, 1 << 20, `1048576 bytes for an entry of the eventual space "db1"`},
		{bytesOnly, structure.Map, 1, 1, `space "db1" holds only bytes`},
	} {
		w := rdb.NewPayloadWriter(test.kind, structure.Root{StreamState: structure.StreamState{Len: test.n}})
		for i := range test.n {
			x := structure.Element{ID: fmt.Append(nil, i), Value: make([]byte, test.size)}
			if test.kind == structure.Map {
				x.Value = rdb.AppendField(nil, x.Value)
			}
			w.Add(x)
		}
		payload, err := w.Finish()
		if err != nil {
			t.Fatal(err)
		}
		v, err := rdb.OpenPayload(payload, 0)
		if err != nil {
			t.Fatal(err)
		}
		var steps []string
		ended := false
		err = test.db.Convert([]byte("k"), v, func(s Step) error {
			if s.Adds() {
				steps = append(steps, "remove")
			}
			if ended = s.Last; s.Op.Code == space.OpWrite {
				steps = append(steps, "entry")
			} else {
				steps = append(steps, fmt.Sprint(s.Elements))
			}
			return nil
		})
		if err != nil {
			steps = append(steps, err.Error())
		}
		if got := strings.Join(steps, " "); got != test.want || ended != (err == nil) {
			t.Errorf("kind %d, %d elements of %d bytes: %s (ended: %t), want %s", test.kind, test.n, test.size, got, ended, test.want)
		}
	}
}
