// Package rpc defines the protocol between a member and the clients of its partitions.
//
// [Service] lists the requests. A member implements it, [Server] serves it over connections,
// [Remote] is the client stub, and [Links] is a pool of connections. Each request and answer has
// functions that append and parse its wire format, and kinds.go has the numbers of all requests.
//
// Errors say what is known about the outcome. After [ErrUnavailable] or [ErrOverloaded] the request
// had no effect, and after [ErrIndeterminate] it may have had one. This package never retries;
// package router does.
package rpc
