// Package kafka is the Kafka end of a sink of kind "kafka". Applications define such a sink with its
// settings (docs/kafka.md) and do not need this package.
//
// One member hosts the sink's only producer. Each commit is a Kafka transaction that holds the
// messages together with the sink's watermarks and dead letters, which go to a compacted topic, the
// marks topic. A consumer with read_committed therefore sees each change once.
//
// # Takeover
//
// A new host initializes the transactional id, which fences the previous producer and aborts its open
// transaction, and then reads the marks to their end. Kafka's fencing alone is not enough, because it
// favours whichever producer initialized last, and that may be a stale host that has just woken. So
// the marks hold the host's term. A host that finds a higher one stops, and the current host takes
// over again after its next commit fails.
//
// The transactional id is the name of the marks topic. An open transaction of another id in that
// topic would hide all later marks, and this way there is no other id.
//
// # Failures
//
// After any failure the client is discarded, so that nothing depends on how it would recover. The
// next takeover learns from the marks whether the last transaction was committed.
package kafka
