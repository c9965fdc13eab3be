package guard

import (
	"bytes"
	"iter"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// waiter is a take or claim of a remote client, while its request is open.
type waiter struct {
	ops    []space.Op     // as far as rights go
	cancel rpc.Submission // the command that ends the wait
}

func newWaiter(p space.PartitionID, c *space.Command) waiter {
	// A router uses the number behind that of a wait for nothing else.
	cancel := space.Command{
		History: c.History, Session: c.Session, Sequence: c.Sequence + 1, Acked: c.Acked, Deadline: c.Deadline,
		Ops: []space.Op{{Code: space.OpCancel, Target: c.Sequence}},
	}
	o := &c.Ops[0]
	return waiter{
		ops:    []space.Op{{Code: o.Code, Space: o.Space, Key: bytes.Clone(o.Key)}},
		cancel: rpc.Submission{Partition: p, Command: cancel.Append(nil)},
	}
}

// refusal says why one of the commands may no longer wait. That this member is cut off is no reason.
func (c caller) refusal(waiting []waiter) error {
	for _, w := range waiting {
		if err := c.ops(w.ops); access.Refused(err) {
			return err
		}
	}
	return nil
}

func cancellations(waiting []waiter) []rpc.Submission {
	subs := make([]rpc.Submission, len(waiting))
	for i, w := range waiting {
		subs[i] = w.cancel
	}
	return subs
}

// Refused returns the places of the waiters whose owners have no right to what they wait for.
// A place in line outlives its request, its connection and the member that let it in, so the
// partition keeps whose it is, and whoever leads it asks here.
func (g *Guard) Refused(waiters iter.Seq[space.Waiter]) (places []uint64) {
	state := g.State()
	for w := range waiters {
		def, ok := state.SpaceByID(w.Space)
		if !ok || w.Owner == 0 {
			continue
		}
		need := access.Need{Right: access.OpRules[w.Code].Right, Name: def.Name}
		if access.Keyed(w.Code, def.Name) {
			need.Key = w.Key
		}
		if !g.gate.RulesOf(w.Owner).Allow(need) {
			places = append(places, w.Place)
		}
	}
	return places
}
