package integration_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Once WaitReader has returned, no transaction reads an older row from a local view, even in a process that is cut off.
// The view serves again when it has caught up, and no longer once the reader has lost the setting.
func TestWaitReaderOutlastsLocalViews(t *testing.T) {
	t.Parallel()
	d := newDatabase(4)
	var links *wire.Network
	ownLinks := func(c *grid.Config) {
		links = wire.NewNetwork()
		c.Tune = func(n *cluster.NodeConfig) {
			n.Network.Listen, n.Network.Dial = links.Listen, links.Dialer(string(n.Name))
		}
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g, ctx := c.Member(0), t.Context()
		add(t, g, strings.Replace(followed, "{", `{"LocalReads":true,`, 1))
		wait(t, g)
		worker, err := grid.DialWith(ctx, links.Dialer("worker"), "m1:1")
		must(t, err)
		defer worker.Close()
		items := openItems(t, worker)
		defer worker.Host().KeepLocalView(ctx, "items", func(error) {})()
		// readCutOff returns what a transaction reads while the worker reaches no member.
		readCutOff := func() (r row, err error) {
			links.Cut("worker", "m1")
			short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
			defer cancel()
			err = worker.Transact(short, func(tx *grid.Tx) (err error) {
				r, err = items.In(tx).Read("1")
				return err
			})
			return r, err
		}
		if r, err := readCutOff(); err != nil || r.N != 1 {
			t.Fatalf("from a current view: %+v, %v", r, err)
		}
		d.commit(put(row{ID: "1", N: 2}))
		wait(t, g)
		if r, err := readCutOff(); !errors.Is(err, grid.ErrUnavailable) {
			t.Errorf("after WaitReader: %+v, %v", r, err)
		}

		links.Heal("worker", "m1")
		time.Sleep(10 * time.Second)
		if r, err := readCutOff(); err != nil || r.N != 2 {
			t.Errorf("from the view that has caught up: %+v, %v", r, err)
		}
		links.Heal("worker", "m1")
		must(t, g.AlterReader(ctx, "shop", followed, false))
		time.Sleep(10 * time.Second)
		if r, err := readCutOff(); !errors.Is(err, grid.ErrUnavailable) {
			t.Errorf("without the setting: %+v, %v", r, err)
		}
		links.Heal("worker", "m1")
	}, gridtest.WithConfig(d.configure), ownLinks)
}
