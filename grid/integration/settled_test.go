package integration_test

import (
	"iter"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Two watchers are abreast when they have had the same changes, wherever their cursors stand.
func TestAbreast(t *testing.T) {
	g, err := grid.Open(t.Context(), grid.Config{Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	if _, err := g.CreateSpace(t.Context(), space.Definition{Name: "other"}); err != nil {
		t.Fatal(err)
	}
	write := func(name string, n int) {
		def, err := g.Describe(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		value, _ := grid.Marshal(map[string]int{"n": n})
		b := g.NewBatch()
		b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: []byte{byte(n)}, Kind: space.KindFields, Value: value})
		if err := g.Run(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	write("other", 0)
	var stops []func()
	defer func() {
		for _, stop := range stops {
			stop()
		}
	}()
	watch := func(name string) (*grid.Watcher, func(grid.EventKind)) {
		w, err := g.Watch(t.Context(), name, grid.WatchOptions{Now: true, Where: grid.Where("n = ?", 1)})
		if err != nil {
			t.Fatal(err)
		}
		next, stop := iter.Pull2(w.Events(t.Context()))
		stops = append(stops, stop)
		return w, func(want grid.EventKind) {
			e, err, _ := next()
			if err != nil || e.Kind != want {
				t.Fatalf("%+v, %v; want kind %d", e, err, want)
			}
			w.Settle(&e)
		}
	}
	a, nextA := watch(grid.DefaultSpace)
	b, nextB := watch(grid.DefaultSpace)
	other, nextOther := watch("other")
	check := func(when string, want bool) {
		if a.Abreast(b) != want || b.Abreast(a) != want || a.Abreast(other) {
			t.Errorf("%s: %t and %t, want %t; of another space %t", when, a.Abreast(b), b.Abreast(a), want, a.Abreast(other))
		}
	}
	check("before they have begun", false)
	nextA(grid.SnapshotEnd)
	nextB(grid.SnapshotEnd)
	nextOther(grid.SnapshotEnd)
	check("at the beginning", true)
	write(grid.DefaultSpace, 1)
	nextA(grid.Written)
	check("when one has had a change", false)
	nextB(grid.Written)
	check("when both have", true)
	write(grid.DefaultSpace, 2)
	nextA(grid.Mark)
	check("when one has passed what is for neither", true)
}
