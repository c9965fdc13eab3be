package resp

import "context"

// Handler answers commands. Its methods are called concurrently for different connections, but from
// a single goroutine for each connection.
type Handler interface {
	// Serve must append exactly one reply to s.Out for each command, in order, or call s.Close and
	// return. It may block, and no further commands are read meanwhile. ctx is canceled when the
	// server closes or the connection is killed. The commands are valid until Serve returns, so
	// clone any that you keep.
	Serve(ctx context.Context, s *Session, commands []Command)
	// Closed is called once for each session, after its last Serve, to release what the session
	// holds elsewhere, such as watches or subscriptions.
	Closed(s *Session)
}

// Binder is implemented by a Handler that needs access to other connections. [New] calls Bind with
// the server before any connection is accepted.
type Binder interface {
	Bind(server *Server)
}
