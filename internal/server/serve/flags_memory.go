package serve

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"

	"github.com/spacegrid/spacegrid/internal/encoding/yamlfile"
	"github.com/spacegrid/spacegrid/internal/server/collector"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// memoryOff is the value of --max-memory for no limit.
const memoryOff = "off"

// memoryFlag is --max-memory. It implements pflag.Value.
type memoryFlag struct {
	text  string // empty: the default
	bytes int64
}

func (f *memoryFlag) String() string { return f.text }

func (f *memoryFlag) Type() string { return "size" }

func (f *memoryFlag) Set(text string) (err error) {
	if f.text, f.bytes = text, 0; text == "" || text == memoryOff {
		return nil
	}
	if f.bytes, err = yamlfile.Size(text); err == nil && f.bytes < budget.MinMemory {
		err = fmt.Errorf("a member needs at least %dMiB; use %s for no limit", budget.MinMemory>>20, memoryOff)
	}
	return err
}

// limitMemory sets the garbage collector up, and returns the member's memory limit in bytes, or 0 for none.
func (f *Flags) limitMemory(ctx context.Context, log *slog.Logger) int64 {
	limit := cmp.Or(f.maxMemory.bytes, f.Config.MaxMemory)
	if limit == 0 {
		limit = collector.Available(log)
	}
	var offHeap int64
	if f.Config.Dir != "" {
		sizes := budget.SizesFor(limit, 0)
		offHeap = sizes.OffHeap()
	}
	collector.Tune(ctx, limit, offHeap)
	if f.maxMemory.text == memoryOff || limit == 0 {
		return 0
	}
	return max(limit, budget.MinMemory) // a smaller container is no reason not to start
}
