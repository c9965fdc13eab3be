package cluster

import (
	"context"
	"encoding/json"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// scaleCalls handles the requests between members about copies and absences.
type scaleCalls struct{ n *localNode }

func (c scaleCalls) answer(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	n := c.n
	switch kind {
	case rpc.CallRoom:
		return membership.AnswerWith(body, n.copyThrottle.refusalReason)
	case rpc.CallSurvey:
		return json.Marshal(surveyCollector{n}.own(ctx))
	case rpc.CallReach:
		return membership.AnswerWith(body, func(id MemberID) bool { return answers(ctx, n, id) })
	case rpc.CallFarewell:
		return membership.AnswerWith(body, n.dismissal.handleNotice)
	case rpc.CallKept:
		return membership.AnswerWith(body, c.kept)
	}
	q, err := decodeArrival(body)
	if err != nil {
		return nil, rpc.Malformed(err)
	}
	h, l, err := n.leading(q.group)
	if err != nil {
		return nil, err
	}
	a, err := h.mover.answer(ctx, l, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

// storeProgress is the position of a partition in a member's store.
type storeProgress struct {
	Store bool      `json:"store"` // the member has a store
	Fed   bool      `json:"fed"`   // the store is being fed the partition
	Seq   space.Seq `json:"seq"`
}

func (c scaleCalls) kept(p space.PartitionID) (a storeProgress) {
	if a.Store = c.n.cfg.Store != nil; a.Store {
		a.Seq, a.Fed = c.n.cfg.Store.Watermarks()[p]
	}
	return a
}

// storeReaches reports whether a member's store has a partition up to seq, and whether the member
// has a store. A member that does not answer is assumed to have one.
func storeReaches(ctx context.Context, n *localNode, m MemberID, p space.PartitionID, seq space.Seq) (has, keeps bool) {
	a, err := membership.Ask[storeProgress](ctx, n.Member, m, rpc.CallKept, p)
	return err == nil && a.Fed && a.Seq >= seq, err != nil || a.Store
}

// reachTime is the timeout of a liveness probe.
const reachTime = time.Second

// answers probes a member of this cluster, and reports whether it responds.
func answers(ctx context.Context, n *localNode, id MemberID) bool {
	ctx, cancel := context.WithTimeout(ctx, reachTime)
	defer cancel()
	m, cluster, err := n.IdentityOf(ctx, id)
	return err == nil && m.ID == id && (cluster.IsZero() || cluster == n.Cluster.State().Cluster)
}
