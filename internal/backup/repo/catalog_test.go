package repo

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

func spanOf(until int64, gap string, snapshots ...int64) Span {
	s := Span{Until: time.Unix(until, 0), Gap: gap}
	for _, at := range snapshots {
		s.Snapshots = append(s.Snapshots, Snapshot{Log: uint64(at), At: time.Unix(at, 0)})
	}
	return s
}

// Pruning keeps every time from the cutoff on restorable, and never drops the last complete snapshot.
func TestPruning(t *testing.T) {
	ended := spanOf(35, "gap", 10, 20, 30)
	for _, x := range []struct {
		catalog Catalog
		cutoff  int64
		want    string
	}{
		{Catalog{ended, spanOf(70, "", 50, 60)}, 19, "[10 20 30 50 60]"},
		{Catalog{ended, spanOf(70, "", 50, 60)}, 20, "[20 30 50 60]"},
		{Catalog{ended, spanOf(70, "", 50, 60)}, 35, "[30 50 60]"},
		{Catalog{ended, spanOf(70, "", 50, 60)}, 59, "[50 60]"},
		{Catalog{ended, spanOf(70, "", 50, 60)}, 999, "[60]"},
		{Catalog{ended, spanOf(999, "")}, 999, "[30]"},
	} {
		var got []uint64
		for _, s := range x.catalog.pruned(time.Unix(x.cutoff, 0)).Snapshots() {
			got = append(got, s.Log)
		}
		if fmt.Sprint(got) != x.want {
			t.Errorf("cutoff %d: %v, want %s", x.cutoff, got, x.want)
		}
	}
}

// The fork of a failover outlives the cutoff with one snapshot, and holds neither later spans nor their log objects.
func TestPruningKeepsAFork(t *testing.T) {
	fork := spanOf(35, "promoted", 10, 20, 30)
	fork.Last = 35
	point := backup.Point{Head: 36, At: fork.Until}
	held := Catalog{fork, spanOf(45, "gap", 40), spanOf(70, "", 50, 60)}.pruned(time.Unix(999, 0), point)
	if got := held.Snapshots(); len(got) != 2 || got[0].Log != 30 || got[1].Log != 60 {
		t.Fatalf("the snapshots are %v", got)
	}
	for n, want := range map[uint64]bool{29: true, 30: false, 36: false, 37: true, 59: true, 60: false} {
		if held.sweepable(n, n) != want {
			t.Errorf("object %d is swept: %v", n, !want)
		}
	}
	if got := held.pruned(time.Unix(999, 0)).Snapshots(); len(got) != 1 {
		t.Errorf("after the release, the snapshots are %v", got)
	}
}

// A time selects the last snapshot before it. One in a gap, or without a zone, is refused with the spans.
func TestResolve(t *testing.T) {
	c := Catalog{spanOf(25, "gap", 10, 20), spanOf(55, "gap", 50), spanOf(59, "")}
	for text, want := range map[string]uint64{
		"": 50, "1970-01-01T00:00:19.9Z": 10, "1970-01-01 01:00:25+01:00": 20,
		"1970-01-01T00:00:09Z": 0, "1970-01-01T00:00:30Z": 0, "1970-01-01T00:00:56Z": 0, "1970-01-01T00:00:20": 0,
	} {
		_, from, _, err := c.resolve(text)
		const spans = "00:10.000Z to 1970-01-01T00:00:25.000Z, 1970-01-01T00:00:50.000Z to"
		if from.Log != want || (want == 0) != strings.Contains(fmt.Sprint(err), spans) {
			t.Errorf("%q: snapshot %d, %v", text, from.Log, err)
		}
	}
}

// Whatever a log object holds, it is read or reported as damaged.
func FuzzLog(f *testing.F) {
	header := `{"number":1,"spans":[{"snapshots":[{"log":1}],"last":1}],"histories":["AAAAAAAAAAAAAAAAAAAAAA=="],"seqs":[1],"mark":{"seqs":[1]}}`
	f.Add((&Section{changes: []byte{1}}).append(wire.AppendBytes(nil, []byte(header))))
	f.Fuzz(func(t *testing.T, content []byte) {
		r := &Repository{}
		if _, err := r.unseal("name", content); err == nil && !strings.HasPrefix(string(content), objectMagic) {
			t.Error("an object without its magic was read")
		}
		h, sections, err := r.decodeLog(1, content)
		if err != nil {
			if !errors.Is(err, backup.ErrDamaged) {
				t.Error(err)
			}
			return
		}
		r.Append(h, "", 0).Positions()
		_, _, _, _ = h.Spans.resolve("")
		if cut := newCutter(make([]space.SnapshotInfo, len(h.Seqs)), 0, func(space.PartitionID, *space.Change, int64) {}); cut.object(&h, sections) == nil {
			_ = cut.finish()
		}
	})
}
