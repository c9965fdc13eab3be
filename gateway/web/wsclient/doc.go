// Package wsclient watches a space over the WebSocket protocol grid.v1.
//
// A [Watch] connects to one of several members. If the connection is lost, it fails over to
// another member and resumes from its last cursor. It yields a snapshot of the space and then
// every change, in order within each partition.
//
// Each change is yielded exactly once during the life of a Watch: changes that a member resends
// after a reconnect are deduplicated by sequence number. To resume after your own process
// restarts, store [Event.Cursor] together with the results of processing the events. Events after
// the stored cursor are then yielded again.
//
// If the stream cannot be resumed, a Reset event says which data to discard, and a snapshot
// follows. The package does not decode values; it returns them as JSON.
package wsclient
