package main

import (
	"context"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// readLocal prints the entries under some keys without asking the leaders.
func (a *app) readLocal(ctx context.Context, name string, keys []string) error {
	return a.WithGrid(ctx, func(ctx context.Context, g *grid.Grid) error {
		def, err := g.Describe(ctx, name)
		if err != nil {
			return err
		}
		lookups := make([]*cluster.Lookup, len(keys))
		for i, k := range keys {
			l := &cluster.Lookup{}
			l.Partition, l.Space, l.Key = def.PartitionOf([]byte(k), g.Partitions()), def.ID, []byte(k)
			lookups[i] = l
		}
		engine.Router(g).Read(ctx, cluster.Local, lookups)
		return a.showResults(name, keys, func(i int) (space.Result, error) {
			l := lookups[i]
			if l.Err != nil {
				return space.Result{}, l.Err
			}
			l.Found.Entry.Key = l.Key
			return space.Result{Entries: []space.Entry{l.Found.Entry}}, l.Found.Code.Err()
		})
	})
}
