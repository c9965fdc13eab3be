package serve

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// A unit that starts before the apply file is applied finds the space of a reader loading, and is deployed again until that ends.
func TestUnitsMeetDeclaredReaders(t *testing.T) {
	type order struct {
		ID int `grid:"id,key"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var p Process
		p.applyFile = filepath.Join(t.TempDir(), "grid.yaml")
		if err := os.WriteFile(p.applyFile, []byte("readers:\n  shop:\n    config: {dsn: 'env:NO_DSN', tables: [{table: orders, owner: grid}]}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		attempts := 0
		deploy := func(ctx context.Context, g *grid.Grid) error {
			orders, err := grid.OpenSpace[order](ctx, g, "orders")
			if attempts++; err != nil || attempts == 3 {
				return err
			}
			_, err = orders.Read(ctx, 1)
			return errors.Join(errors.New("OnReady"), err)
		}
		p.Ready = func(ctx context.Context, g *grid.Grid) error { return p.deployWhenLoaded(ctx, g, deploy) }
		if err := p.callReady(t.Context(), c.Member(0), slog.New(slog.DiscardHandler)); err != nil || attempts != 3 {
			t.Errorf("after %d attempts: %v", attempts, err)
		}
	})
}
