// Package web is the HTTP gateway. It serves entries and spaces as resources, subscriptions over
// WebSocket, health checks, metrics, and an OpenAPI description of these routes.
//
// [Server] is an http.Handler that you can mount in your own mux; it can also serve a listener
// itself. [Metrics] holds what /metrics publishes, and the other ports of the process report to
// it. [Problem] is the format of every error, over both HTTP and WebSocket.
//
// # Entries
//
// An entry with fields is a JSON object. Integers stay integers, and values that JSON cannot
// represent use the reserved objects of internal/encoding/msgp. An entry of opaque bytes is
// application/octet-stream, or {"$bytes": "…"} inside JSON. An entry's version is its ETag, so
// If-Match and If-None-Match make a write conditional.
//
// The key is the percent-encoded remainder of the path, or the ?key= parameter of the entries
// resource. Use the parameter for keys with dot segments: many clients normalize the path but
// leave the query unchanged. So does an http.ServeMux in front of the server, which redirects such
// paths before they reach this package.
//
// # Subscriptions
//
// The WebSocket protocol is grid.v1: a hello message, a snapshot, then changes without gaps. Flow
// control is credit-based. The server exceeds the client's credit only to complete a command,
// whose events are never split. A cursor can be resumed on any member. A client that falls behind
// receives a reset and restarts from a snapshot. The server's memory for each client is bounded,
// and the grid never waits for a client.
//
// # Changes
//
// Clients without WebSocket support can follow spaces through /v1/changes, which sends one line
// per change, either as a stream or as finite responses that the client chains by cursor. The
// queue for such a client is also bounded, and a client that stops reading is disconnected.
//
// # Guarantees
//
// No allocation is sized by a length that the client declares. Every limit is a field of [Limits].
// The server rejects requests from pages of a foreign origin, and requests that reach a loopback
// address under a foreign host name (DNS rebinding). A request has one of three outcomes: applied,
// not applied, or unknown, in which case the problem has indeterminate set.
//
// # Limitations
//
// The server does not terminate TLS itself: pass Serve a TLS listener. It has no users of its own:
// if the grid is secured, clients log in as users of that grid.
package web
