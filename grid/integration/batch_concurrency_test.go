package integration_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// So many callers insert at once that their writes are coalesced, while a leader is killed. Each
// insert takes effect once, and its caller gets the version that a watcher sees.
func TestAThrongWritesWhileALeaderDies(t *testing.T) {
	const callers, each = 400, 12
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		g := c.Dial()
		def, err := g.Describe(ctx, grid.DefaultSpace)
		if err != nil {
			t.Fatal(err)
		}
		w, err := g.Watch(ctx, grid.DefaultSpace, grid.WatchOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for range w.Events(ctx) {
			if w.Cursor() != "" {
				break
			}
		}
		begun := w.Cursor()

		var told sync.Map
		var done atomic.Int32
		var wg sync.WaitGroup
		third := make(chan struct{}, 3)
		for caller := range callers {
			wg.Go(func() {
				for i := range each {
					b, key := g.NewBatch(), fmt.Appendf(nil, "%d-%d", caller, i)
					b.Do(space.Op{Code: space.OpWrite, Mode: space.ModeInsert, Space: def.ID, Key: key, Value: key, Kind: space.KindBytes})
					ran := g.Run(ctx, b)
					r, err := b.Result(0)
					if ran != nil || err != nil {
						t.Errorf("insert %s: %v, %v", key, ran, err)
					}
					told.Store(string(key), r.Version)
					if done.Add(1)%(callers*each/3) == 0 {
						third <- struct{}{}
					}
				}
			})
		}
		<-third
		c.Kill(c.Leader("any"))
		wg.Wait()

		if w, err = g.Watch(ctx, grid.DefaultSpace, grid.WatchOptions{From: begun}); err != nil {
			t.Fatal(err)
		}
		seen, merged := 0, 0
		for e, err := range w.Events(ctx) {
			if err == nil && e.Kind == grid.SnapshotEnd {
				continue
			}
			if version, _ := told.LoadAndDelete(string(e.Entry.Key)); err != nil || version != e.Seq {
				t.Errorf("a caller was told %v of %+v (%v)", version, e, err)
				break
			}
			if e.More {
				merged++
			}
			if seen++; seen == callers*each {
				break
			}
		}
		if merged == 0 {
			t.Error("no writes were merged")
		}
	}, groupstest.PerMember)
}
