// Package producer is the part of a broker sink that does not depend on the broker. [Sink] implements
// the contract of datapump.Sink on top of a [Log], which Kafka and NATS each provide.
//
// One Sink runs for the whole grid, on the sink's host, and the leaders of all partitions feed it. It
// keeps a watermark, the space definitions and the dead letters of each partition in the Log's state,
// and commits them atomically with the messages. After any failure it reloads that state, so each
// change is appended exactly once, however long the broker was away.
//
// It departs from the contract in two ways, because a broker's transactions are limited:
//
//   - A batch with more messages than one commit holds takes several commits, each with the watermarks
//     that it reaches. They are cut between commands, unless a single command is too large.
//   - A large snapshot is visible before it is complete. If it is interrupted, the partition accepts
//     nothing but another snapshot, which starts with a reset.
package producer
