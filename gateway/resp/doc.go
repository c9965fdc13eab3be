// Package resp is the door for Redis clients: it speaks RESP2, RESP3 and inline
// commands, and hands what it reads to a Handler.
//
// A Server accepts connections and runs each on one goroutine. A Reader cuts
// the client's bytes into Commands, all that are complete at once, so that a
// pipeline of a hundred commands costs one read, one call of the Handler and
// one write. The Handler appends replies to the Session's Writer, which encodes
// them for the protocol version the client chose. A Table knows the commands:
// their arity, flags, keys and texts.
//
// Promises:
//
//   - Nothing is allocated from a declared length. Memory held for a connection
//     follows the bytes it has sent, within Limits, and goes back when it idles.
//   - Time spent on input is linear in its length, however it is cut.
//   - The same bytes give the same commands, errors and limits, however they
//     are cut into packets.
//   - A client that does not read its replies is cut; until then it holds less
//     than 128 KiB of them.
//   - Texts of protocol errors are those of Redis, so that clients that look at
//     them go on working.
//
// Reader, Writer, Session and Server know nothing of the grid and do not
// interpret commands, but for refusing HTTP, which a browser can be made to send
// to any port. Commands is the Handler that does: Redis commands on the entries
// of a grid.
//
// # Commands
//
// Database 0 is the space "default", databases 1 to 15 the spaces "db1" to
// "db15". A string is an entry of bytes, a hash an entry of fields, so what one
// door writes the others read: a field that is no text is shown as text, numbers
// in digits and lists as JSON. SPACE.* commands work on spaces of any shape.
// Every member takes every command.
//
// What differs from Redis:
//
//   - MULTI, MSETNX, RENAME and COPY take any keys and are one moment. MSET, DEL and
//     other commands on several keys take any too, and are one moment within MULTI
//     only. Over several partitions a transaction has the bounds of Grid.Transact, and
//     a key that keeps its expiry ends later by as long as the commit takes.
//   - SCAN, KEYS, DBSIZE, RANDOMKEY, FLUSHDB, FLUSHALL and SPACE.* cannot be queued by
//     MULTI.
//   - A watched key that was absent and is absent again counts as unchanged; one
//     that was written counts as changed even if its value is the same.
//   - A key has 1 to 1024 bytes, the name of a field too, a value at most 1 MiB.
//   - INCR takes an empty string for 0. Sums of floats are those of 64 bits.
//   - TTL counts on the partition's clock: setting the clock of a running member
//     moves no expiry. PEXPIRETIME is right to milliseconds.
//   - In a space with a memory limit (SPACE.CREATE … MEMORYLIMIT) keys that were not used
//     lately go to disk, and none is lost. Keys that expire always stay in memory: once
//     they fill it, writes are refused with OOM until some have expired.
//   - OBJECT ENCODING and the like are fixed words. INFO tells how many keys a
//     database has as of a moment ago, and how many of them expire: an estimate if
//     there are more than 10,000.
//   - Several members are a cluster to INFO and CLUSTER NODES, and a single one is a Redis
//     without cluster support. The other CLUSTER commands answer in both, and SELECT and
//     commands over several slots work in both.
//   - There are no lists, sets, sorted sets, streams, scripts, subscriptions, nor
//     client tracking, yet: these commands are unknown.
package resp
