package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
)

// errPartElsewhere means that the group has the home of a one-phase commit, but not all its other partitions.
var errPartElsewhere = errors.New("cluster: a partition of the transaction is in another group")

// admitOnePhase is admit for each part of a one-phase commit.
func (h *groupReplica) admitOnePhase(ctx context.Context, l *leadership, sub *Submission, c *space.Command, until time.Time) error {
	if slices.ContainsFunc(c.Parts, func(part space.Part) bool { return part.Partition == sub.Partition }) {
		return &space.Error{Code: space.CodeInvalid, Detail: "a commit that names its home twice"}
	}
	for id, part := range group.PartsOf(sub.Partition, c) {
		p := h.FSM.Partition(id)
		switch {
		case p == nil:
			return errPartElsewhere
		case p.Level() < space.LevelOnePhase: // it follows the grid's shortly
			return fmt.Errorf("%w: this commit needs level %d", ErrUnavailable, space.LevelOnePhase)
		}
		if err := h.admitOps(ctx, l, p, &part, len(sub.Command)*len(part.Ops)/len(c.Ops), until); err != nil {
			return err
		}
	}
	return nil
}
