package integration_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// TestAMemoryLimitThatIsTooLow is refused, and the refusal names the least that works.
func TestAMemoryLimitThatIsTooLow(t *testing.T) {
	g, ctx := open(t, grid.Config{Partitions: 4})
	least := space.LeastMemoryLimit(4)
	refused := func(err error) {
		t.Helper()
		if !errors.Is(err, space.ErrInvalid) || !strings.Contains(err.Error(), fmt.Sprint(least)) {
			t.Errorf("%v, which does not name %d", err, least)
		}
	}
	_, err := g.CreateSpace(ctx, space.Definition{Name: "x", MemoryLimit: least - 1})
	refused(err)
	if _, err := g.CreateSpace(ctx, space.Definition{Name: "x", MemoryLimit: least}); err != nil {
		t.Fatal(err)
	}
	_, err = g.AlterSpace(ctx, "x", grid.Alteration{MemoryLimit: new(int64(1))})
	refused(err)
	if _, err := g.AlterSpace(ctx, "x", grid.Alteration{MemoryLimit: new(int64)}); err != nil {
		t.Fatal(err)
	}
}

// TestASpaceFullOfLeases: entries with a lease do not go to the archive. Once they fill a
// space, a write is refused, by the space's name and with what to do.
func TestASpaceFullOfLeases(t *testing.T) {
	g, ctx := open(t, grid.Config{Partitions: 1})
	def, err := g.CreateSpace(ctx, space.Definition{Name: "sessions", MemoryLimit: space.LeastMemoryLimit(1)})
	if err != nil {
		t.Fatal(err)
	}
	b := g.NewBatch()
	for i := 0; err == nil && i < 1000; i++ {
		b.Reset()
		b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: fmt.Append(nil, i), Value: make([]byte, 1000), Lease: time.Hour})
		if err = g.Run(ctx, b); err == nil {
			_, err = b.Result(0)
		}
	}
	if !errors.Is(err, space.ErrFull) || !strings.Contains(err.Error(), `"sessions"`) || !strings.Contains(err.Error(), "lease") {
		t.Fatal(err)
	}
}
