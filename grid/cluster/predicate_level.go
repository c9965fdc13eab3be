package cluster

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// checkPredicateLevel explains why a partition would refuse a predicate that earlier releases cannot decode.
func (h *groupReplica) checkPredicateLevel(p *hostedPartition, encoded []byte) error {
	switch {
	case !predicate.Extended(encoded) || p.Level() >= space.LevelStructures:
		return nil
	case h.n.control.State().Level >= space.LevelStructures: // the partition follows shortly, and the client retries
		return fmt.Errorf("%w: this condition needs level %d", ErrUnavailable, space.LevelStructures)
	}
	return &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("a condition with a pattern or any() needs a grid at level %d", space.LevelStructures),
		Hint: "finish the upgrade: spacegrid upgrade finish",
	}
}
