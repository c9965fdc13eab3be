// Package rpc is the contract between a member and those who use its partitions.
//
// [Service] lists the requests. A member implements it; [Remote] is a member at the other end
// of a connection, and [Links] keeps such connections. Requests and answers have functions
// that append and parse their form on the wire.
//
// Errors say what is known: [ErrUnavailable] and [ErrOverloaded] that a request had no effect,
// [ErrIndeterminate] that it may have had one. Nothing is repeated here; the router does that.
package rpc
