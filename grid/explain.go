package grid

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Explanation is a query plan: how the matches of a filter are found, and at what cost. Its String
// method formats it for display.
type Explanation = space.Explanation

// Explain runs a search and returns its query plan instead of the entries. It stops after limit
// matches per partition; 0 means 4,096. If no index applies and allowScan is false, a partition
// gives up where a query would, and the explanation reports that.
func (g *Grid) Explain(ctx context.Context, spaceName string, f Filter, limit int, allowScan bool) (Explanation, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return Explanation{}, err
	}
	template, condition, err := filterFor(&def, f)
	if err != nil {
		return Explanation{}, err
	}
	if limit <= 0 {
		limit = explainMost
	}
	q := cluster.Match{Space: def.ID, Template: template, Predicate: condition, Limit: limit, AllowScan: allowScan}
	if p, ok := g.handle.Routed(&def, template, condition); ok {
		q.Partitions = []space.PartitionID{p}
	}
	e, err := g.router.Explain(ctx, q)
	return e.Explanation, err
}

// explainMost is the default limit of Explain per partition. The search runs between two commands
// and blocks them.
const explainMost = 4096

// IndexBuilding is an index that is still being built. Done is its progress, from 0 to 1.
type IndexBuilding struct {
	Index string
	Done  float64
}

// Building returns the indexes of a space that are still being built.
func (g *Grid) Building(ctx context.Context, def *space.Definition) ([]IndexBuilding, error) {
	if len(def.Indexes) == 0 {
		return nil, nil
	}
	e, err := g.router.Explain(ctx, cluster.Match{Space: def.ID, Limit: 1})
	if errors.Is(err, ErrDenied) {
		return nil, nil // a user restricted to some keys sees only the definition
	}
	if err != nil {
		return nil, fmt.Errorf("how far the indexes are: %w", err)
	}
	list := make([]IndexBuilding, len(e.Building))
	for i, b := range e.Building {
		list[i] = IndexBuilding{Index: b.Index}
		if b.End > 0 {
			list[i].Done = float64(b.Next) / float64(b.End)
		}
	}
	return list, nil
}
