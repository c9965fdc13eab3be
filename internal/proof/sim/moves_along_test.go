//go:build proof

package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A partition goes to a group on another member. Archived entries, a lease, a claim, a waiting
// take and a sink go along, and the store that it has left forgets it.
func TestAllGoesAlong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{Members: 2, Copies: 1, Partitions: 2, Disk: true, Retention: time.Second})
		defer w.end()
		var sunk sync.Map
		w.sinks = map[string]grid.SinkKind{"keys": grid.SinkFunc(func(_ context.Context, b *datapump.Batch) error {
			for _, s := range b.Sections {
				for _, c := range s.Changes {
					sunk.Store(string(c.Key), true)
				}
			}
			return nil
		})}
		for _, m := range w.members {
			w.start(m)
		}
		w.ready()
		g, ctx := w.client(0), t.Context()
		defer g.Close()
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		must(nil, g.AddSink(ctx, grid.SinkDefinition{Name: "keys", Kind: "keys", Required: true}))
		old, jobs := open[register](w, g, "old"), open[job](w, g, "jobs")
		const entries = 200
		value := strings.Repeat("x", 8<<10)
		for i := range entries {
			must(old.Write(ctx, register{fmt.Sprint("{k}", i), value}))
		}
		must(g.AlterSpace(ctx, "old", grid.Alteration{MemoryLimit: new(int64(1 << 20))}))
		time.Sleep(3 * time.Second)
		p := space.PartitionOf([]byte("k"), 2)
		from := g.Router().State().Table[p]
		if b, _ := w.leaderOf(from).life.g.Node().Inspect(ctx, "spaces"); !bytes.Contains(b, []byte(`"archived"`)) {
			t.Fatalf("nothing is archived: %s", b)
		}

		must(jobs.Write(ctx, job{ID: "{k}leased"}, grid.WithLease(5*time.Second)))
		ends := time.Now().Add(5 * time.Second)
		must(jobs.Write(ctx, job{ID: "{k}claimed"}))
		claim, err := jobs.Claim(ctx, "{k}claimed", grid.ClaimOptions{})
		must(nil, err)
		taken := make(chan error, 2)
		go func() {
			_, err := jobs.Take(ctx, "{k}awaited", grid.Wait(time.Minute))
			taken <- err
		}()
		go func() {
			_, err := jobs.TakeMatch(ctx, grid.Template{"kind": "late"}, grid.Wait(time.Minute))
			taken <- err
		}()
		time.Sleep(time.Second)
		must(g.Router().Control(ctx, &cluster.MovePartition{Partition: p, To: 3 - from}))
		w.movesEnded(g)

		must(nil, claim.Ack(ctx))
		must(jobs.Write(ctx, job{ID: "{k}awaited"}))
		must(jobs.Write(ctx, job{ID: "{k}any", Kind: "late"}))
		must(nil, errors.Join(<-taken, <-taken))
		time.Sleep(time.Until(ends) - pollTime)
		must(jobs.Read(ctx, "{k}leased"))
		time.Sleep(2 * pollTime)
		if _, err := jobs.Read(ctx, "{k}leased"); !errors.Is(err, grid.ErrNotFound) {
			t.Errorf("after its lease: %v", err)
		}
		w.eventually("the sink is fed", func() bool { _, has := sunk.Load("{k}any"); return has })
		w.eventually(Swept, func() bool { return w.reached.Count(Swept) == 1 })
		for i := range entries {
			must(old.Read(ctx, fmt.Sprint("{k}", i)))
		}
		w.coldStart()
		must(nil, g.Router().Agree(ctx))
		for i := range entries {
			must(old.Read(ctx, fmt.Sprint("{k}", i)))
		}
	})
}
