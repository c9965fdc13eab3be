// Package follow serves change streams from a member's replicas: those of watches, views and keyspace events.
//
// [Serve] runs one subscriber's stream on the caller's goroutine. The subscriber gets a partition's contents and then every
// change, once and in order, or a reset if its position has been trimmed. It sees only changes that are in the log.
//
// Each replica has a [Hub], which wakes the streams of its partitions. The apply goroutine never waits for a subscriber.
//
// Resuming a stream on another member is the router's job, and checking rights the guard's.
package follow
