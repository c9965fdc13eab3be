package timed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

const (
	// earlySlack is how much too soon an item may end. A leader corrects a clock that is wrong by more than a second.
	earlySlack = 2 * time.Second
	// lateSlack is how long an audit waits for the items that are due. A partition's clock stands still while a grid starts.
	lateSlack = 2 * time.Minute
)

// phase is what a grid shows of an item.
type phase string

const (
	absent  phase = "absent"
	present phase = "present"
	hidden  phase = "hidden"
)

// Audit checks a grid that has the items which were acknowledged slack before a time, and none that began slack after it. Each must
// last until its end, and then end. Audit only reads.
func (w *Workload) Audit(t testing.TB, g *grid.Grid, at time.Time, slack time.Duration) {
	t.Helper()
	began, judged := time.Now(), 0
	for i := range w.items {
		x := &w.items[i]
		before, after := x.phases()
		switch {
		case x.begun.After(at.Add(slack)):
			x.await(t, g, absent)
		case x.acknowledged.IsZero() || x.acknowledged.After(at.Add(-slack)):
			continue
		case x.acknowledged.Add(x.lasts).Before(began):
			x.await(t, g, after)
		default:
			is := x.await(t, g, "")
			if left := time.Until(x.begun.Add(x.lasts)); is != before && (is != after || left > earlySlack) {
				t.Errorf("%s is %s, %s before its end", x.name, is, left.Round(time.Millisecond))
			}
		}
		judged++
	}
	t.Logf("%d of %d leases, locks, claims, delays and large values were judged", judged, len(w.items))
}

// phases returns those before and after the item's end.
func (x *item) phases() (before, after phase) {
	switch x.kind {
	case lease, lock:
		return present, absent
	case claim, delay:
		return hidden, present
	default:
		return present, present
	}
}

// await waits until the item is in a phase, or in any if that is empty, and returns it.
func (x *item) await(t testing.TB, g *grid.Grid, want phase) (is phase) {
	t.Helper()
	labtest.Await(t, lateSlack, "look at "+x.name, func(ctx context.Context) (err error) {
		if is, err = x.observe(ctx, g); err == nil && want != "" && is != want {
			err = fmt.Errorf("it is %s, want %s", is, want)
		}
		return err
	})
	return is
}

func (x *item) observe(ctx context.Context, g *grid.Grid) (phase, error) {
	if x.kind == lock {
		holders, err := g.LockHolders(ctx, x.name)
		if len(holders) == 0 {
			return absent, err
		}
		return present, err
	}
	if _, err := g.Describe(ctx, Space); errors.Is(err, grid.ErrNoSpace) {
		return absent, nil
	}
	entries, err := grid.OpenSpace[entry](ctx, g, Space)
	if err != nil {
		return "", err
	}
	switch e, err := entries.Read(ctx, x.name); {
	case errors.Is(err, grid.ErrNotFound):
		return x.observeUnread(ctx, g)
	case errors.Is(err, grid.ErrClaimed):
		return hidden, nil
	case err == nil && len(e.Pad) != x.bytes:
		return "", fmt.Errorf("it has %d of %d bytes", len(e.Pad), x.bytes)
	default:
		return present, err
	}
}

// observeUnread tells a hidden entry from none, which a read does not.
func (x *item) observeUnread(ctx context.Context, g *grid.Grid) (phase, error) {
	def, err := g.Describe(ctx, Space)
	if err != nil {
		return "", err
	}
	cut, err := cluster.NewSnapshots(g.Router(), nil).Take(ctx, def.ID)
	if err != nil {
		return "", err
	}
	defer cut.Release()
	in := g.Router().State().PartitionOf(def.ID, []byte(x.name))
	for page, err := range cut.Scan(ctx, snapshot.Query{Space: def.ID, Hidden: true}, in) {
		switch i := slices.IndexFunc(page, func(e space.Entry) bool { return string(e.Key) == x.name }); {
		case err != nil:
			return "", err
		case i >= 0 && page[i].Claimed:
			return hidden, nil
		case i >= 0:
			return present, nil
		}
	}
	return absent, nil
}
