package readers

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// A transaction that deletes an entry and writes it again is one update in the grid, but a new row with new defaults in the
// table. A patch from the old row may still arrive afterwards, so such an entry takes all columns of the new one.

// noteRecreated records a change of a waiting key if it is of that kind.
func (w *waitingKeys) noteRecreated(c *space.Change) {
	if k := w.keys[string(c.Key)]; k != nil && w.source.WritesBack(c) {
		if mark, _ := order.MarkOf(c.Extra); mark.Place.Deleted != 0 {
			k.created, k.recreated = c.Seq, true
			w.needRow(k)
		}
	}
}

// policyFor returns the policy for the row of a key.
func (w *waitingKeys) policyFor(k *waitingKey) *rereadPolicy {
	if !k.recreated {
		return w.policy
	}
	whole := *w.policy
	whole.all = true
	return &whole
}
