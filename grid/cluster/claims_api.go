package cluster

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// EncodeClaims is private.Space.EncodeClaims for a partition that the member leads, also in a sealed site. It blocks for a
// round with the group's quorum, and fails with a [*NotLeaderError] on other members.
func (privateAPI) EncodeClaims(ctx context.Context, n *Node, id space.PartitionID, after space.Seq, size int) (claims []byte, next space.Seq, err error) {
	table := n.Router().State().Table
	if int(id) >= len(table) {
		return nil, 0, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("there is no partition %d", id)}
	}
	h, l, err := localOf(n).leading(table[id])
	if err != nil {
		return nil, 0, err
	}
	hosted := false
	err = h.Raft.Inspect(ctx, func() {
		if p := h.FSM.All()[id]; p != nil {
			claims, next = private.Space.EncodeClaims(p.Partition, after, size)
			hosted = true
		}
	})
	switch {
	case err != nil:
		return nil, 0, err
	case !hosted:
		return nil, 0, &NotLeaderError{Group: h.ID} // it is moving
	}
	return claims, next, l.ConfirmLead(ctx)
}
