// Package live serves subscriptions over WebSocket, with the protocol grid.v1. A [Server] has the connections of
// the HTTP port, whose clients are users of the grid and choose what they watch. A [Route] has those of a unit's
// route, whose clients are pages: they get only the [Selection] that the application has made for them.
//
// # Guarantees
//
// A subscription is a snapshot and then every change, without gaps. Its cursor can be resumed in any process. Flow
// control is by credit, which is exceeded only to complete a command. A client that falls behind gets a reset. The
// memory for each client is bounded, and the grid never waits for a client.
//
// # Structure
//
// A connection has goroutines only while it has work (socket.go). Each subscription begins with its own watch
// (subscription.go), and equal ones that keep up share one (broadcast.go). page.go has everything that keeps a
// page within its selection.
package live
