package cluster

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// checkPredicateLevel explains why a partition would refuse a predicate that earlier releases cannot decode.
func (h *groupReplica) checkPredicateLevel(p *group.Hosted, encoded []byte) error {
	level, what := space.PredicateLevel(encoded), "a condition with a pattern or any()"
	switch {
	case p.Level() >= level:
		return nil
	case h.n.Cluster.State().Level >= level: // the partition follows shortly, and the client retries
		return fmt.Errorf("%w: this condition needs level %d", ErrUnavailable, level)
	case private.Predicate.HasCasts(encoded):
		what = "a cast of a column"
	case predicate.HasDecimals(encoded):
		what = "a comparison of decimals"
	}
	return &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("%s needs a grid at level %d", what, level),
		Hint: "finish the upgrade: spacegrid upgrade finish",
	}
}
