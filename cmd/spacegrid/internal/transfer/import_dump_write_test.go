package transfer

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/redisdata"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// A large key that disappears between two of its steps does not count as written, and its rest is deleted.
func TestDumpKeyThatIsRemovedMidway(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, written := t.Context(), 0
	g, err := grid.Open(ctx, grid.Config{})
	must(err)
	defer g.Close()
	def, err := g.Describe(ctx, grid.DefaultSpace)
	must(err)
	w, record := dumpWriter{g: g, batch: g.NewBatch(), timeout: time.Minute, written: &written}, &rdb.Record{Name: []byte("k")}
	w.unfinished = map[*rdb.Record]space.ID{}
	op := structop.Op(record.Name, &structure.Push{Values: [][]byte{{1}}})
	op.Space = def.ID
	must(errors.Join(w.add(ctx, dumpStep{Step: redisdata.Step{Op: op, First: true}, record: record}), w.flush(ctx)))
	_, err = cli.RunOne(ctx, g, func(b *grid.Batch) int { return b.Do(space.Op{Code: space.OpTake, Space: def.ID, Key: record.Name}) })
	must(err)
	must(w.add(ctx, dumpStep{Step: redisdata.Step{Op: op, Last: true}, record: record}))
	if err := w.flush(ctx); !errors.Is(err, errRemovedMidway) || written != 0 {
		t.Errorf("%d keys are written, and the error is %v", written, err)
	}
	notes := w.removeUnfinished(ctx)
	_, err = cli.RunOne(ctx, g, func(b *grid.Batch) int { return b.Get(def.ID, record.Name) })
	if !errors.Is(err, grid.ErrNotFound) || len(notes) != 1 || !strings.Contains(notes[0], `left out: key "k"`) {
		t.Errorf("reading the key gives %v, and the notes are %q; want ErrNotFound, and one note that it is left out", err, notes)
	}
}
