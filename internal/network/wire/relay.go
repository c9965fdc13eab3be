package wire

import "context"

// relayID is the id of no request. Cancelling it marks a connection as one over which a member
// passes on the requests of its clients; a server that does not know this finds nothing to cancel.
const relayID = 0

type relayKey struct{}

// MarkRelay tells the server that all later requests have been counted where they came in. It
// does not block, and fails if the connection has no room or has ended.
func (c *Conn) MarkRelay() error { return c.w.TrySend(KindCancel, relayID, nil) }

// Relayed reports whether the request of a handler came over a connection that was marked by
// MarkRelay. Any client can claim that: it is for counting, and grants nothing.
func Relayed(ctx context.Context) bool { return ctx.Value(relayKey{}) != nil }

// heedRelay returns the context of a connection's requests after a frame.
func heedRelay(ctx context.Context, f Frame) context.Context {
	if f.Kind == KindCancel && f.ID == relayID && !Relayed(ctx) {
		return context.WithValue(ctx, relayKey{}, true)
	}
	return ctx
}
