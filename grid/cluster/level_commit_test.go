package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Below its level, a commit of more than space.MaxOps operations is refused by the router and by the leader, so that it
// reaches no replica that could not decode it.
func TestALargeCommitNeedsItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := alone(t, NodeConfig{Partitions: 1, first: true})
		ops := slices.Repeat([]space.Op{{Code: space.OpWrite, Space: 1, Key: []byte("k")}}, space.MaxOps+1)
		ops[0] = space.Op{Code: space.OpPrepare, Txn: space.TxnID{Session: 1, Number: 1}, Target: 1}
		call := &Call{Ops: ops, Once: true}
		if n.Router().Do(t.Context(), []*Call{call}); !errors.Is(call.Err, space.ErrTooLarge) {
			t.Errorf("the router: %v", call.Err)
		}
		c := space.Command{Session: 1, Sequence: 1, Ops: ops}
		err := n.Submit(t.Context(), n.Cluster.State().Table[0], []Submission{{Command: c.Append(nil)}})[0].Err
		if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "needs level 13") {
			t.Errorf("the leader: %v", err)
		}
	})
}
