package datapump_test

import (
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
)

// skippingSource is a source whose history begins above its origin.
type skippingSource struct {
	*sinktest.Source
	base space.Base
}

func (s skippingSource) Base() space.Base { return s.base }

// coldStart returns a history that continues old and skips to a base.
func coldStart(t *testing.T, old *sinktest.Source, base space.Seq) skippingSource {
	t.Helper()
	cut, err := old.Cut(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	l := space.NewLoader(space.Loaded{
		ID: 1, History: space.History{2}, Origin: space.Position{History: old.Fence().History, Seq: old.Last()}, Clock: cut.Clock, Base: base,
	})
	for _, d := range cut.Image.Definitions() {
		if err := l.Define(d); err != nil {
			t.Fatal(err)
		}
		cut.Image.Scan(d.ID, func(e space.Entry) bool { return l.Add(d.ID, e) == nil })
	}
	p, err := l.Partition()
	if err != nil {
		t.Fatal(err)
	}
	return skippingSource{sinktest.SourceOf(p), p.Base()}
}

// A sink at the origin of a history crosses the skipped seqs without a resync, one that was behind
// gets a resync, and no statistic counts the skipped seqs as changes.
func TestSinksCrossTheBaseOfAHistory(t *testing.T) {
	for name, c := range map[string]struct{ missed, resyncs int }{"at the origin": {0, 0}, "behind": {20, 1}} {
		synctest.Test(t, func(t *testing.T) {
			sink, old := newFlaky(), sinktest.NewSource(1, space.History{1})
			old.Random(rng(1), 50)
			p := open(t, datapump.Config{Sink: sink})
			add(t, p, old)
			flush(t, p)
			p.Remove(1)
			old.Random(rng(2), c.missed)
			cold := coldStart(t, old, 1<<50)
			cold.Random(rng(3), 50)
			sink.begin = func() error {
				if n := p.Status().Partitions[0].BacklogChanges; n == 0 || n > 1000 {
					t.Errorf("%s: a backlog of %d changes", name, n)
				}
				return nil
			}
			if err := p.Add(1, cold); err != nil {
				t.Fatal(err)
			}
			flush(t, p)
			holds(t, sink.Memory, cold.Source)
			if s := p.Status().Stats; s.Resyncs != uint64(c.resyncs) || s.Durable > 1000 {
				t.Errorf("%s: %+v", name, s)
			}
		})
	}
}
