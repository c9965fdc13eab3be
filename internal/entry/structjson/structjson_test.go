package structjson_test

import (
	"bytes"
	"encoding/json"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/encoding/structure/structuretest"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
)

func roundTrip(t *testing.T, kind space.Kind, x structure.Element) {
	t.Helper()
	text := structjson.AppendElement(nil, kind, x)
	got, err := structjson.ParseElement(kind, text)
	if err != nil || !json.Valid(text) || !bytes.Equal(got.ID, x.ID) || !bytes.Equal(got.Value, x.Value) {
		t.Fatalf("%.100q is %.200s, which reads as %.100q, %v", x, text, got, err)
	}
}

// Every entry and element of a structure is read back from its JSON byte for byte.
func TestRoundTrip(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for kind := structure.List; kind <= structure.Stream; kind++ {
		var e structure.Editor
		for range 200 {
			if e.Do(structuretest.Draw(r, kind)); !e.Exists() {
				continue
			}
			s := e.Structure()
			root, err := structjson.ParseRoot(space.Kind(kind), structjson.AppendRoot(nil, space.Kind(kind), s.Root()))
			if err != nil || !bytes.Equal(root.Append(nil, kind), s.Root()) {
				t.Fatalf("the entry of a %s reads as %+v, %v", kind, root, err)
			}
			for x := range s.All() {
				roundTrip(t, space.Kind(kind), x)
			}
		}
	}
	for _, text := range [][]byte{nil, {0xff, 0}, []byte(`"<é>\`), bytes.Repeat([]byte{1}, structure.MaxElementBytes)} {
		roundTrip(t, space.KindSet, structure.Element{ID: text})
		roundTrip(t, space.KindMap, structure.Element{ID: text, Value: msgp.AppendBytes(nil, text[:len(text)/2])})
		roundTrip(t, space.KindStream, structure.Element{ID: structure.StreamID{Ms: math.MaxUint64}.Element(), Value: text})
	}
	for _, score := range []float64{math.Inf(1), math.Inf(-1), 0.1, 1 << 62, 1e300, math.SmallestNonzeroFloat64} {
		roundTrip(t, space.KindSortedSet, structure.Element{Value: structure.Score(score)})
	}
}

// No text makes the parser panic, and what a structure could hold of it has JSON again.
func FuzzParseElement(f *testing.F) {
	f.Add(uint8(space.KindStream), []byte(`{"id":"1-0","value":["a","b"]}`))
	f.Fuzz(func(t *testing.T, kind uint8, text []byte) {
		x, err := structjson.ParseElement(space.Kind(kind), text)
		load := &structure.Load{Kind: structure.Kind(kind), Elements: []structure.Element{x}, Root: new(structure.Root).Append(nil, structure.Stream)}
		if err == nil && structure.Validate(load) == nil {
			roundTrip(t, space.Kind(kind), x)
		}
	})
}
