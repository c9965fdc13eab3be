//go:build proof

package integration_test

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
	"github.com/spacegrid/spacegrid/processingunit"
)

var oldOrders = flag.Int("past.orders", 2_000_000, "the old orders of TestASaleInFrontOfOldOrders, which sells one for every 20")

// A sale starts within 10 seconds however many orders its tables have, and its memory does not grow with those that it sells.
func TestASaleInFrontOfOldOrders(t *testing.T) {
	const (
		startLimit     = 10 * time.Second
		stages, buyers = 20, 50
		// slack covers the error of a sampled profile, and the entries that wait for their removal.
		slack = 16 << 20
	)
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	s.sql(fmt.Sprintf(`ALTER TABLE order_lines DROP CONSTRAINT order_lines_order_id_fkey;
INSERT INTO orders (buyer) SELECT 'old' FROM generate_series(2, %d);
INSERT INTO order_lines SELECT id, 1, 1 FROM orders WHERE id > 1;
ALTER TABLE order_lines ADD FOREIGN KEY (order_id) REFERENCES orders;
ANALYZE`, *oldOrders))
	s.config.Dir = t.TempDir()
	s.config.Tune = func(c *cluster.NodeConfig) { c.RetentionBytes = 4 << 20 } // the changelog would grow to its limit first
	u := newRowsShop(processingunit.Shared, 2*time.Second, 2*time.Second)

	began := time.Now()
	g := s.open()
	must(t, errors.Join(u.Deploy(ctx, g), u.sell(ctx, "first", 1)))
	started := time.Since(began)
	if t.Logf("the first sale came after %s, in front of %d orders", started.Round(time.Millisecond), *oldOrders); started > startLimit {
		t.Errorf("that is more than %s", startLimit)
	}

	each := max(*oldOrders/20/stages/buyers, 1)
	var heaps []int64
	for stage := range stages {
		var selling sync.WaitGroup
		for range buyers {
			selling.Go(func() {
				for range each {
					if err := u.sell(ctx, "new", 1); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		selling.Wait()
		must(t, g.FlushSink(ctx, "shop"))
		all := memorytest.LiveHeap()
		heaps = append(heaps, heapWithoutPebble())
		t.Logf("%8d sold, %6d in memory, heap %3d MiB, %3d MiB with Pebble's buffers, after %s",
			(stage+1)*buyers*each, s.count(g, "orders"), heaps[stage]>>20, all>>20, time.Since(began).Round(time.Second))
	}
	if early, late := slices.Max(heaps[:stages/2]), slices.Min(heaps[stages-3:]); late > early+slack {
		t.Errorf("the heap has grown from at most %d MiB in the first half to at least %d MiB at the end", early>>20, late>>20)
	}
	s.await("the removal of all entries", func() bool { return s.count(g, "orders")+s.count(g, "lines") == 0 })
	if got, want := s.sql("SELECT count(*) FROM orders JOIN order_lines ON order_id = id"), *oldOrders+1+stages*buyers*each; got != strconv.Itoa(want) {
		t.Errorf("the tables have %s of %d orders", got, want)
	}
}

// heapWithoutPebble estimates the live heap from its profile. It leaves out Pebble's memtables and
// caches, which have limits of their own, and take minutes to reach them.
func heapWithoutPebble() (bytes int64) {
	runtime.GC()
	n, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, 2*n)
	n, _ = runtime.MemProfile(records, false)
	for _, r := range records[:n] {
		if r.InUseObjects() > 0 && !allocatedByPebble(r.Stack()) {
			sampled := 1 - math.Exp(-float64(r.InUseBytes())/float64(r.InUseObjects())/float64(runtime.MemProfileRate))
			bytes += int64(float64(r.InUseBytes()) / sampled)
		}
	}
	return bytes
}

func allocatedByPebble(stack []uintptr) bool {
	for frames := runtime.CallersFrames(stack); ; {
		frame, more := frames.Next()
		if found := strings.Contains(frame.Function, "/pebble/"); found || !more {
			return found
		}
	}
}
