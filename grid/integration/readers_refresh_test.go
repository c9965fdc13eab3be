package integration_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// A refresh makes the space equal to its table without a load. Meanwhile the space answers queries and
// follows the log, and a page replaces nothing that the log has changed since it was read. A new host
// repeats a refresh that was interrupted.
func TestRefresh(t *testing.T) {
	t.Parallel()
	d := newDatabase(20)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		items := add(t, g, followed)
		wait(t, g)
		read, thaw := make(chan struct{}, 2), make(chan struct{})
		var pages atomic.Int32
		d.with(func() {
			d.stale, d.afterPage = true, func() {
				if read <- struct{}{}; pages.Add(1) == 1 {
					time.Sleep(time.Second) // the host is killed meanwhile
				} else {
					<-thaw
				}
			}
			d.rows["1"] = encode(row{ID: "1", N: -1})
			delete(d.rows, "2")
		})
		must(t, g.AlterReader(t.Context(), "shop", followed+" ", false))
		<-read
		c.Kill(hostOf(t, c, g))
		<-read
		d.commit(put(row{ID: "3", N: 333}), del("4"))
		c.Await("the change", func() bool { return errors.Is(second(items.Read(t.Context(), "4")), grid.ErrNotFound) })
		if n, err := items.Count(t.Context(), nil); n != 19 || err != nil {
			t.Errorf("during the refresh there are %d entries: %v", n, err)
		}
		wantRead(t, items, "1", 1, nil)
		close(thaw)
		if wantEqual(t, g, d); d.state().loads != 1 {
			t.Errorf("%d loads", d.state().loads)
		}
	}, gridtest.WithConfig(d.configure))
}
