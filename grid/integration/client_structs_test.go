package integration_test

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/client"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// The light client draws keys, takes keys of several fields, and follows a rename.
func TestKeysAndRenames(t *testing.T) {
	type before struct {
		Hall string `grid:"hall,key"`
		No   int64  `grid:"no,key,auto"`
		Cost int    `grid:"cost"`
	}
	type after struct {
		Hall string `grid:"hall,key"`
		No   int64  `grid:"no,key,auto"`
		Cost int    `grid:"price,was=cost"`
	}
	var dial dialer
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, r := t.Context(), &run{t: t}
		g, err := client.DialWith(ctx, dial, "m1:1")
		accesstest.Must(t, err)
		defer g.Close()
		old, err := client.OpenSpace[before](ctx, g, "seats")
		accesstest.Must(t, err)
		renamed, err := client.OpenSpace[after](ctx, g, "seats")
		accesstest.Must(t, err)
		first := before{Hall: "a", Cost: 9}
		r.is(errOf(old.Insert(ctx, &first)), nil)
		r.is(errOf(renamed.Write(ctx, after{Hall: "a", Cost: 5})), nil)
		r.is(errOf(renamed.Change(ctx, after(first), client.Add("price", 1))), nil)
		r.got(renamed.QueryPage(ctx, client.Where("price > 0"), client.QueryOptions{OrderBy: "price"}))("{[{a 2 5} {a 1 10}] } <nil>")
		r.got(old.Take(ctx, client.Keys{"a", 2}))("{a 2 5} <nil>")
	}, gridtest.WithConfig(func(c *grid.Config) {
		c.Tune = func(n *cluster.NodeConfig) { dial = n.Network.Dial }
	}))
}
