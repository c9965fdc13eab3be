// Package dispatch balances the calls of services and HTTP routes over the instances of a unit, and
// measures their load. Every grid handle has one [Dispatcher]. Nothing here is replicated or logged.
//
// # A call
//
// A call enters at a member: from its own process, or from a client that takes the members in turn
// (client.go). The member picks a target with a free slot (balancer.go): one of its workers, else
// itself, else another member. If there is none, the call waits in the unit's bounded queue
// (queue.go). A forwarded call never waits again: its receiver runs it or declines it, and a declined
// call goes back to the front of the sender's queue.
//
// A member may also pass one run of a method to a worker (method.go). That never waits, and is not forwarded.
//
// # Links
//
// A worker dials one member and then acts as the server on that connection (attach.go), so it needs
// no port. The member long-polls the worker for offers: which handlers it has, and how many calls it
// takes (link.go). Members poll each other in the same way, but only while they lack room. An idle
// member without workers sends nothing and sets no timer.
//
// # Load
//
// Each call is counted once: as waiting where it is queued, and as running where it runs (meter.go).
// Requests that a member cannot pass to a worker are not counted, and neither are open streams (stream.go).
// A worker's figures travel with its offers. [Dispatcher.Loads] adds up those of all members (load.go).
//
// # Locks
//
// Dispatcher.mu guards the state of all units and links. It is not held during I/O or while
// application code runs.
package dispatch
