// Package respclient is the client's side of RESP2 and RESP3, for benchmarks, fault runs and tests.
// Unlike a client library, it never retries, and keeps the type of each reply.
//
//   - [Exchange] sends a pipeline and returns each [Reply] whole.
//   - [AppendCommand], [ReadHeader] and [SkipString] allocate nothing, for load generators that only
//     classify replies.
//
// Memory grows with the bytes that arrive, never with a declared length. The package shares no code
// with the port that it tests. Dialing, deadlines and the meaning of error replies are left to the caller.
package respclient
