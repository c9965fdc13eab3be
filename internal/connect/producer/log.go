package producer

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
)

// LostKey is a key of the state that a Log sets, to any non-empty value, when it finds that it has
// lost state although messages were sent. Every partition then gets a reset and a snapshot.
const LostKey = "lost"

// Log is a broker as a [Sink] uses it: an atomic append of messages, together with updates of a small
// key-value state. The Sink makes one call at a time. After an error from Commit or Poll other than a
// *RejectedError, its next call is Load or Close.
type Log interface {
	// Load connects, fences all earlier producers, also this Log's own unfinished commits, and
	// returns the state, which the caller may keep but does not modify. It fails with a
	// *connector.SupersededError if a host with a higher term has written.
	Load(ctx context.Context) (map[string][]byte, error)
	// MaxMessages returns how many messages one Commit may have: at least those of one change.
	MaxMessages() int
	// Check returns an error if the broker would never accept a message, which then becomes a dead
	// letter. It does not block.
	Check(m *Message) error
	// Commit appends the messages in order and applies the updates, all or nothing. A nil value in
	// updates deletes its key. A value may have several MiB, and is never modified afterwards.
	Commit(ctx context.Context, messages []Message, updates map[string][]byte) error
	// Poll is called about once a second and before a replay, to refresh limits and to notice that the
	// broker is gone. Warnings are conditions that do not stop the sink; they raise an alarm.
	Poll(ctx context.Context) (warnings []string, err error)
	// Close releases the connection.
	Close() error
}

// Message is an encoded message with what decides its destination.
type Message struct {
	broker.Message

	Space     string
	Partition space.PartitionID
	EntryKey  []byte // the entry's key as it is; empty for a reset

	seq space.Seq // of the change
}

// RejectedError is returned by Log.Commit if the broker permanently rejects one message that passed
// Log.Check. Nothing was committed, and the Log can be used further.
type RejectedError struct {
	Index int // in the messages of the commit
	Err   error
}

func (e *RejectedError) Error() string {
	return fmt.Sprintf("message %d is rejected: %v", e.Index, e.Err)
}

func (e *RejectedError) Unwrap() error { return e.Err }
