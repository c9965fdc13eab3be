package grid

import (
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// LimitLevel makes a new handle use only what a grid at the given level offers.
func LimitLevel(g *Grid, level space.Level) { g.router = levelRoutes{g.router, level} }

type levelRoutes struct {
	routes
	level space.Level
}

func (r levelRoutes) State() *cluster.State { return control.AtLevel(r.routes.State(), r.level) }
