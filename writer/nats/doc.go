// Package nats sends a grid's changes to a stream of NATS JetStream, each exactly once and in order
// for each key. It needs nats-server 2.12 or later.
//
// The program spacegrid and package member have it as the sink kind "nats". A program that calls
// grid.Open registers a hosted kind that calls [Open] and [Check].
//
// # Exactly once
//
// Messages are published in atomic batches. The first message of a batch expects the stream's last
// sequence, which rejects a stale publisher and a repeated batch. The last one is the mark: the host's
// term and the watermarks that the batch reaches. After a failure the sink reads the mark and continues
// from there, so it does not depend on Nats-Msg-Id and the duplicate window.
//
// # State
//
// A mark holds the recent updates of the sink's state. Older and larger records, such as dead letters,
// are in a second stream without limits, as a chain of messages whose head the mark names. That stream
// also has a copy of the latest mark, in case the limits of the first one remove it.
package nats
