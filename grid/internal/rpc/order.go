package rpc

import "context"

// AskOrder sends a CallStamp or a CallOffer, and returns the encoded answer.
func AskOrder(ctx context.Context, r *Remote, kind uint8, body []byte) ([]byte, error) {
	return r.call(ctx, kind, body)
}
