package processingunit_test

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// A unit's space gets its lease and its memory limit. A later version may change both.
func TestSpaceWith(t *testing.T) {
	g, err := grid.Open(t.Context(), grid.Config{Partitions: 2, Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	deploy := func(name string, o grid.SpaceOptions) error {
		u := processingunit.New(name)
		processingunit.SpaceWith[seat](u, "seats", o)
		return u.Deploy(t.Context(), g)
	}
	for name, limit := range map[string]int64{"first": 64 << 20, "second": 32 << 20} {
		if err := deploy(name, grid.SpaceOptions{Lease: time.Hour, MemoryLimit: limit}); err != nil {
			t.Fatal(err)
		}
		if def, err := g.Describe(t.Context(), "seats"); err != nil || def.Lease != time.Hour || def.MemoryLimit != limit || def.Key != "id" {
			t.Errorf("%+v, %v", def, err)
		}
	}
	if err := deploy("third", grid.SpaceOptions{Lease: time.Minute}); err != nil {
		t.Fatal(err)
	}
	if def, err := g.Describe(t.Context(), "seats"); err != nil || def.Lease != time.Minute {
		t.Errorf("%+v, %v", def, err)
	}
}
