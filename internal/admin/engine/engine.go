package engine

import (
	"context"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// Cluster has the functions of package cluster that are for this module only. It has no state.
var Cluster = friend.Of[*cluster.Node]()

// Router returns the router, which addresses partitions and has the cluster's state. On a member it
// checks no permissions, whichever user the context has.
func Router(g *grid.Grid) *cluster.Router { return g.Router() }

// Host returns the state that the handle shares with its units and ports.
func Host(g *grid.Grid) *hosting.Host { return g.Host() }

// Gate returns the authenticator with which ports log users in. It is nil in an open grid.
func Gate(g *grid.Grid) *access.Gate { return g.Gate() }

// RunJoint runs an atomic batch whose operations may fail independently: see [grid.Grid.RunJoint].
func RunJoint(ctx context.Context, g *grid.Grid, b *grid.Batch) error { return g.RunJoint(ctx, b) }
