package filter_test

import (
	"math/rand/v2"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/filter"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
)

// unchanged is a transform that hides nothing, though a pipe cannot know that.
type unchanged struct{}

func (unchanged) Transform(dst []byte, e *filter.Entry) ([]byte, error) {
	return append(dst, e.Fields...), nil
}

// No element passes a transform unseen, as a change or in a resync, and a hash that becomes a map leaves the sink.
func TestElementsDoNotPassATransform(t *testing.T) {
	pipe, err := filter.NewPipe(filter.Apply(unchanged{}))
	if err != nil {
		t.Fatal(err)
	}
	src, memory, r := sinktest.NewSource(1, space.History{1}), sinktest.NewMemory(), rand.New(rand.NewPCG(5, 6))
	src.Define(1)
	p, err := datapump.Open(datapump.Config{Sink: filter.Sink(memory, pipe, nil)})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	for round := range 100 {
		p.Remove(1)
		if src.RandomStructures(r, 5); round%10 == 9 {
			src.Trim(src.Last())
		}
		if err := p.Add(1, src); err != nil {
			t.Fatal(err)
		}
		if err := p.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		got, _ := memory.Read(1)
		for key, encoded := range got[1].ByKey {
			if e, _, _ := space.DecodeEntry([]byte(encoded)); e.Kind != space.KindFields || src.At(src.Last())[1].ByKey[key] != encoded {
				t.Fatalf("round %d: the sink has %+v", round, e)
			}
		}
		if len(got[1].Elements) > 0 {
			t.Fatalf("round %d: the sink has elements:\n%s", round, got)
		}
	}
}
