package membership

import (
	"context"
	"encoding/json"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
)

// Ask sends a request that the member answers from memory. Such requests are rare, and are
// encoded as JSON so that later releases can add fields.
func Ask[T any](ctx context.Context, n *Member, to control.MemberID, kind uint8, question any) (answer T, err error) {
	ctx, cancel := context.WithTimeout(ctx, CallTime)
	defer cancel()
	b, err := json.Marshal(question)
	if err == nil {
		b, err = Call(ctx, n, to, kind, b)
	}
	if err == nil {
		err = json.Unmarshal(b, &answer)
	}
	return answer, err
}

// Call is like PeerServer.Call, but also works for this member itself.
func Call(ctx context.Context, n *Member, to control.MemberID, kind uint8, body []byte) ([]byte, error) {
	if to == n.ID {
		return n.cfg.Node.Answer(ctx, kind, body)
	}
	return n.Call(ctx, to, kind, body)
}

// AnswerWith is the server side of Ask.
func AnswerWith[Q, A any](body []byte, answer func(Q) A) ([]byte, error) {
	var q Q
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, rpc.Malformed(err)
	}
	return json.Marshal(answer(q))
}
