package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
)

// memberCall dispatches a request from another member.
func (n *localNode) memberCall(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	switch kind {
	case rpc.CallPositions:
		return memberViews{n}.answerPositions(ctx, body)
	case rpc.CallDigest:
		return n.answerDigest(ctx, body)
	case rpc.CallQuarantine:
		return nil, n.answerQuarantine(body)
	case rpc.CallEnforce:
		if n.cfg.Security != nil {
			return nil, n.security.users.enforce(ctx, body)
		}
	case rpc.CallArrival, rpc.CallRoom, rpc.CallSurvey, rpc.CallReach, rpc.CallFarewell, rpc.CallKept:
		return scaleCalls{n}.answer(ctx, kind, body)
	case rpc.CallConnector:
		return n.connectors.answer(ctx, body)
	case rpc.CallRelay:
		return n.bus.AnswerMember(ctx, body)
	case rpc.CallStamp, rpc.CallOffer:
		return n.order.answer(ctx, kind, body)
	case rpc.CallClocks:
		return n.answerClocks(), nil
	}
	if answer, handled, err := n.capacity.Answer(ctx, kind, body); handled {
		return answer, err
	}
	return n.AnswerPeer(ctx, kind, body)
}
