package control

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// From their level on, a placeholder holds its spaces until it is removed or its reader is added, and an existing space
// gets the reader's fields and indexes. Below it, neither happens.
func TestDeclaredReadersAndAdoptedSpaces(t *testing.T) {
	for _, level := range []space.Level{space.LevelSharedTables - 1, space.LevelSharedTables} {
		form := &Form{Cluster: ClusterID{1}, Partitions: 1, Durability: Memory, Members: []Member{{ID: "m", Incarnation: 1, Peer: "m:1"}}}
		state, err := FirstState([]Command{form}, level)
		if err != nil {
			t.Fatal(err)
		}
		active := level >= space.LevelSharedTables
		apply := func(c Command) {
			if next, _ := state.after(c); next != nil {
				state = next
			}
		}
		wantReader := func(name, reader string) *space.Definition {
			t.Helper()
			def, _ := state.Space(name)
			if (def.Source.Reader == reader) != active {
				t.Errorf("at level %d, space %s has the reader %q", level, name, def.Source.Reader)
			}
			return def
		}
		declare := &AddReader{Name: "r", Kind: KindDeclared, Config: "a,b"}
		apply(&CreateSpace{Definition: space.Definition{Name: "a", Shape: space.ShapeFields}})
		apply(declare)
		apply(&CreateSpace{Definition: space.Definition{Name: "b", Shape: space.ShapeFields}})
		wantReader("a", "r")
		if def := wantReader("b", "r"); active {
			if apply(&RemoveReader{Number: def.Source.Number}); len(state.Readers) > 0 {
				t.Errorf("after the removal: %+v", state.Readers)
			}
			wantReader("b", "")
		}
		apply(declare)
		apply(&AddReader{Name: "r", Kind: "k", SinkKind: "k", Spaces: []space.Definition{{
			Name: "a", Shape: space.ShapeFields, Fields: []space.Field{{Path: "at", Type: predicate.Time}}, Indexes: []space.Index{{Name: "at", Fields: []string{"at"}}},
		}}})
		apply(declare)
		a, _ := state.Space("a")
		b, _ := state.Space("b")
		if len(state.Readers) != 1 || state.Readers[0].Kind != "k" || b.Source.Number != 0 || (len(a.Fields) == 1) != active || (len(a.Indexes) == 1) != active {
			t.Errorf("at level %d: %+v, %+v, %+v", level, state.Readers, a, b)
		}
	}
}
