package rpc

import "context"

// Requests between members about the commit order, from space.LevelOrdered on.
const (
	CallStamp uint8 = 91 // a commit stamp, from the leader of group 1
	CallOffer uint8 = 92 // the next changes of a group for an ordered sink, from its leader
)

// AskOrder sends a CallStamp or a CallOffer, and returns the encoded answer.
func AskOrder(ctx context.Context, r *Remote, kind uint8, body []byte) ([]byte, error) {
	return r.call(ctx, kind, body)
}
