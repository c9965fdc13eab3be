package cutmap

import (
	"cmp"
	"maps"
	"testing"

	"pgregory.net/rapid"
)

// A map that is cut goes on as if it had not been, and what was cut stays as it
// was, in small maps and large ones and on the way from one to the other.
func TestCutMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		type cut struct {
			frozen Frozen[uint64, int]
			want   map[uint64]int
		}
		m, model := New[uint64, int](SpreadNumber), map[uint64]int{}
		var cuts []cut
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			switch rapid.IntRange(0, 3).Draw(t, "step") {
			case 0, 1:
				from, n := rapid.IntRange(0, 3*cutWhole).Draw(t, "from"), rapid.IntRange(1, cutWhole).Draw(t, "n")
				value := rapid.Int().Draw(t, "value")
				for i := range n {
					Set(&m, uint64(from+i), value)
					model[uint64(from+i)] = value
				}
			case 2:
				from, n := rapid.IntRange(0, 3*cutWhole).Draw(t, "from"), rapid.IntRange(1, 3*cutWhole).Draw(t, "n")
				for i := range n {
					Delete(&m, uint64(from+i))
					delete(model, uint64(from+i))
				}
			case 3:
				cuts = append(cuts, cut{Freeze(&m), maps.Clone(model)})
			}
			if Len(&m) != len(model) || !maps.Equal(maps.Collect(All(&m)), model) {
				t.Fatal("the map is not what was put into it")
			}
			for k, v := range model {
				if got, ok := Get(&m, k); !ok || got != v {
					t.Fatalf("%d is %d, %v", k, got, ok)
				}
			}
		}
		for _, c := range cuts {
			got, last := map[uint64]int{}, -1
			for k, v := range Sorted(&c.frozen, cmp.Compare) {
				if int(k) <= last {
					t.Fatalf("%d comes after %d", k, last)
				}
				got[k], last = v, int(k)
			}
			if FrozenLen(&c.frozen) != len(c.want) || !maps.Equal(got, c.want) {
				t.Fatal("what was cut has changed")
			}
		}
	})
}

// An empty map costs next to nothing, also after it was large.
func TestAnEmptyCutMapIsSmall(t *testing.T) {
	m := New[uint64, int](SpreadNumber)
	for i := range 2 * cutWhole {
		Set(&m, uint64(i), i)
	}
	if len(m.shards) != cutShards {
		t.Fatalf("%d parts", len(m.shards))
	}
	most := 0
	for i := range m.shards {
		most = max(most, len(m.shards[i].m))
	}
	if even := 2 * cutWhole / cutShards; most > 4*even {
		t.Errorf("%d of numbers in a row are in one part, %d would be even", most, even)
	}
	for i := range 2 * cutWhole {
		Delete(&m, uint64(i))
	}
	if len(m.shards) != 1 {
		t.Errorf("%d parts", len(m.shards))
	}
}
