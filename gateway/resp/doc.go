// Package resp implements the Redis port. It speaks RESP2, RESP3 and inline commands, and passes
// the commands to a [Handler].
//
// # Main types
//
//   - [Server] accepts connections and serves each one on its own goroutine.
//   - [Reader] parses a client's bytes into [Command] values. It returns all complete commands as
//     one batch, so a pipeline of a hundred commands costs one read, one Handler call and one
//     write.
//   - [Writer] buffers the replies that the Handler appends to its [Session], and encodes them for
//     the protocol version that the client chose.
//   - [Table] describes the commands: arity, flags, key positions and documentation.
//   - [Commands] is the Handler that runs Redis commands on the entries of a grid.
//
// Command, Reader and Writer are declared in the package internal/protocol below this one.
//
// Reader, Writer, Session and Server do not depend on the grid and do not interpret commands. The
// one exception is that they reject HTTP requests, because a web page can make a browser send those
// to any port.
//
// # Guarantees
//
//   - Nothing is allocated from a length that the client declares. A connection's memory grows with
//     the bytes actually received, up to [Limits], and is released when the connection is idle.
//   - Parsing time is linear in the length of the input, however the input is fragmented.
//   - The same bytes produce the same commands and errors and hit the same limits, however they are
//     split into packets.
//   - A client that does not read its replies is disconnected. Until then, less than 128 KiB of
//     replies are buffered for it.
//   - Protocol errors use the same texts as Redis, because some clients match on them.
//
// # Commands
//
// Database 0 is the space "default", and databases 1 to 15 are the spaces "db1" to "db15". A string
// is an entry that holds bytes, and a hash is an entry that holds fields, so data written through
// one port can be read through the others. Fields that are not strings are returned as text:
// numbers in decimal and lists as JSON. SPACE.* commands work on spaces of any shape. Every member
// accepts every command.
//
// # Differences from Redis
//
//   - MULTI, MSETNX, RENAME and COPY accept keys from any slots and are atomic. MSET, DEL and other
//     multi-key commands also accept any keys, but are atomic across partitions only inside MULTI.
//     A transaction that spans partitions has at most 131,072 keys and 16 MiB.
//   - FLUSHDB, FLUSHALL and SPACE.* cannot be queued in MULTI or called by a script.
//   - A script is a transaction. It may use any keys, and has limits on steps and memory.
//   - A watched key that was absent and is absent again counts as unchanged. A key that was written
//     counts as changed, even if its value is the same.
//   - Keys are 1 to 1024 bytes long, and a value is at most 1 MiB.
//   - INCR treats an empty string as 0. Floating-point increments have the range of a float64.
//   - TTLs run on the partition's clock, so setting the system clock of a running member does not
//     move any expiry. PEXPIRETIME is accurate to a few milliseconds.
//   - In a space with a memory limit (SPACE.CREATE … MEMORYLIMIT), keys that were not used recently
//     are evicted to disk and are never lost. Keys with an expiry always stay in memory. If they
//     fill the limit, writes fail with OOM until some of them expire. Keys are deleted only
//     under an eviction policy (EVICT, or CONFIG SET maxmemory-policy).
//   - OBJECT ENCODING and REFCOUNT return constants. INFO reports cached key counts for
//     each database. Its count of expiring keys is an estimate if the database has more than 10,000
//     keys.
//   - INFO and CLUSTER NODES describe a grid of several members as a cluster, and a single member
//     as a Redis without cluster support. The other CLUSTER commands, SELECT and cross-slot
//     commands work in both cases.
//   - The SUBSCRIBE family cannot be queued in MULTI. Keyspace events and invalidations come from
//     the changelog, a moment after the reply to the write.
//   - Lists, sets, sorted sets, streams and bits need a grid at level 10.
//   - PFADD, PFMERGE and FUNCTION LOAD need a grid at level 16. There are no modules.
package resp
