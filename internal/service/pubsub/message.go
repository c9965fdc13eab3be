package pubsub

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/glob"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

const (
	// MaxNameBytes limits a channel's name and a pattern. It is the limit of a key, which patterns are
	// built to match.
	MaxNameBytes = space.MaxKeyBytes
	// MaxPayloadBytes limits a message's payload. It is the limit of a value.
	MaxPayloadBytes = space.MaxValueBytes
	// MaxQueueBytes limits the messages that wait for one subscriber. Beyond it the subscriber is ended.
	MaxQueueBytes = 8 << 20

	// SwitchMasterChannel tells the Sentinel clients of Redis to move to another address. Every user may subscribe to
	// it. Only operators may publish to it, since clients take their passwords to that address.
	SwitchMasterChannel = "+switch-master"

	// messageOverhead is what a queued message counts beside its bytes, so that empty ones are bounded too.
	messageOverhead = 64
)

// ErrMissed ends a subscription that has missed messages, or may have.
var ErrMissed = errors.New("grid: the subscription has ended, and messages may be missing (subscribe again, then read the current state)")

// The reasons for ErrMissed on a member.
var (
	ErrSlow    = fmt.Errorf("%w: more than %d MiB were waiting to be read", ErrMissed, MaxQueueBytes>>20)
	errSkipped = fmt.Errorf("%w: another member could not reach this one", ErrMissed)
)

// Broker is pub/sub as a handle of the grid uses it: a [Bus] or a [Client]. Rights are those of the
// context's user.
type Broker interface {
	// Check returns the error with which Publish would refuse m.
	Check(ctx context.Context, m *Message) error
	// Publish sends m, which it may keep, and returns the number of subscriptions that got it.
	Publish(ctx context.Context, m *Message) (int, error)
	// Subscribe returns once the subscription is in effect. ctx bounds only the call.
	Subscribe(ctx context.Context, topics []Topic) (*Inbox, error)
	// Close ends all subscriptions and waits for the goroutines. It may be called twice.
	Close()
}

// Kind says how a topic selects messages.
type Kind uint8

// The kinds of topics. The numbers are part of the protocol.
const (
	Channel Kind = iota // the messages of one channel
	Pattern             // those of every channel that matches a glob
	Shard               // those of one shard channel; patterns do not match them
	kinds
)

// Topic is what one subscription is for.
type Topic struct {
	Kind Kind
	Name string
}

// Need returns the right to subscribe to t. A pattern needs it for every name with its prefix.
func (t Topic) Need() access.Need {
	if t.Kind == Pattern {
		return access.Need{Right: access.Subscribe, Name: glob.Prefix(t.Name) + "*"}
	}
	if t.Kind == Channel && isSentinelChannel(t.Name) {
		return access.Need{Right: access.LoggedIn}
	}
	return access.Need{Right: access.Subscribe, Name: t.Name}
}

// isSentinelChannel reports whether go-redis or Lettuce subscribe to a channel in one command with SwitchMasterChannel,
// which a refusal would fail as a whole. The grid publishes nothing to the others.
func isSentinelChannel(name string) bool {
	switch name {
	case SwitchMasterChannel, "+replica-reconf-done", "+elected-leader", "+reset-master", "+slave", "+sentinel", "+sdown", "-sdown", "-odown",
		"+convert-to-slave", "+role-change", "fix-slave-config", "failover-end", "failover-end-for-timeout":
		return true
	}
	return false
}

func (t Topic) validate() error {
	if len(t.Name) > MaxNameBytes {
		return tooLarge(fmt.Sprintf("a channel or pattern has at most %d bytes", MaxNameBytes), "use a shorter name")
	}
	return nil
}

// Message is one published message. It is immutable once sent, and shared by its receivers.
type Message struct {
	To      Topic // a Channel or a Shard
	Payload []byte
	// Reveals is set in a keyspace event, to the right to read its key. Subscribers without that
	// right do not get the event.
	Reveals *access.Need
}

// Size returns what the message counts towards the limit of a queue.
func (m *Message) Size() int { return len(m.To.Name) + len(m.Payload) + messageOverhead }

func (m *Message) validate() error {
	if len(m.Payload) > MaxPayloadBytes {
		return tooLarge(fmt.Sprintf("a message has at most %d bytes", MaxPayloadBytes), "it was not published; store the data and publish its key")
	}
	return m.To.validate()
}

func tooLarge(detail, hint string) error {
	return &space.Error{Code: space.CodeTooLarge, Detail: detail, Hint: hint}
}

// Env is what a Bus and a Client need from the cluster.
type Env struct {
	// Ready fails unless every member supports pub/sub. It does not block if they do.
	Ready func(ctx context.Context) error
	// Members returns the names of the members other than this process. The caller does not change them.
	Members func() []string
	// The cluster's errors: the request had no effect, its outcome is unknown, the handle is closed.
	Unavailable, Indeterminate, Closed error
}
