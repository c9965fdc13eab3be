// Package connector runs each connector of a grid on exactly one member, its host. A connector is a
// long-running task that talks to an outside system, such as a reader or the producer of a broker.
//
// # Election
//
// The control group records an [Assignment] for each connector. Every member runs a [Host], which
// claims the connectors that have no live host with a compare-and-set on the assignment's term. A
// member claims only what its own program can run, so a member of an older release is never chosen.
// The rule is the pure function decide; Host is the loop around it.
//
// # Fencing
//
// A host that is frozen or cut off can still be running when its successor starts. Every run
// therefore has a term, higher than that of any earlier run, and the connector must use it as a
// fencing token: whatever it writes to rejects lower terms.
//
// A term is at least the wall clock in microseconds, so terms also grow over a cold start or a
// restore, which lose the control state. If the clock has gone back as well, the connector meets a
// higher term and reports it with a [SupersededError].
package connector
