package grid

import (
	"bytes"
	"context"
	"fmt"
	"iter"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// ErrMissedMessages ends a [Subscription] that has missed messages, or may have: it was not read, its
// member could not be reached by a publisher's, or a dialled handle has lost its member. Subscribe
// again, and then read the state that the messages tell of.
var ErrMissedMessages = pubsub.ErrMissed

// Message is a message that a [Subscription] has received.
type Message struct {
	Channel string
	Pattern string // the pattern that matched; empty if the channel was subscribed by name
	Payload []byte // belongs to the receiver
}

// Publish sends a message to the current subscribers of a channel, on all members and at all ports, and
// returns how many subscriptions got it. Messages are not stored, and each is delivered at most once. Use
// a watch or a job for what must not be lost.
//
// Publish blocks until every member has the message, so messages published one after the other arrive in
// that order. It skips a member that does not answer within a second. A channel's name has at most 1,024
// bytes and a payload 1 MiB; more is ErrTooLarge. After ErrIndeterminate, some subscribers may have the
// message. Publish needs a grid at level 10, and returns ErrInvalid below that.
func (g *Grid) Publish(ctx context.Context, channel string, payload []byte) (receivers int, err error) {
	if g.closed.Load() {
		return 0, ErrClosed
	}
	if err := checkOutsideWrite(hosting.RunOf(ctx)); err != nil {
		return 0, fmt.Errorf("message to channel %s: %w", channel, err)
	}
	g.keepCurrent()
	return g.host.PubSub().Publish(ctx, newMessage(channel, payload))
}

func newMessage(channel string, payload []byte) *pubsub.Message {
	return &pubsub.Message{To: pubsub.Topic{Kind: pubsub.Channel, Name: channel}, Payload: bytes.Clone(payload)}
}

// SubscribeOptions select the channels of a [Subscription]. A message arrives once for each name or
// pattern that matches its channel.
type SubscribeOptions struct {
	Channels []string
	// Patterns are globs as in Redis: * matches any run of bytes, ? any byte, and [a-z] a byte of a set.
	Patterns []string
}

// Subscription receives the messages of some channels until it is closed. Up to 8 MiB of them wait to be
// read; beyond that it ends with [ErrMissedMessages].
type Subscription struct{ inbox *pubsub.Inbox }

// Subscribe returns a subscription that gets every message published from now on. ctx bounds only the
// call: close the subscription when you are done. A subscription has at most 65,536 channels and
// patterns, and a dialled handle 256 subscriptions; more is ErrTooLarge.
func (g *Grid) Subscribe(ctx context.Context, o SubscribeOptions) (*Subscription, error) {
	if g.closed.Load() {
		return nil, ErrClosed
	}
	var topics []pubsub.Topic
	for _, name := range o.Channels {
		topics = append(topics, pubsub.Topic{Kind: pubsub.Channel, Name: name})
	}
	for _, name := range o.Patterns {
		topics = append(topics, pubsub.Topic{Kind: pubsub.Pattern, Name: name})
	}
	if len(topics) == 0 {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "a subscription without channels", Hint: "name a channel or a pattern"}
	}
	g.keepCurrent()
	inbox, err := g.host.PubSub().Subscribe(ctx, topics)
	if err != nil {
		return nil, err
	}
	return &Subscription{inbox}, nil
}

// Messages yields messages until you break out of the loop, ctx ends or the subscription does. In the last
// two cases it yields an error last: that of ctx, [ErrMissedMessages], ErrClosed after Close, or ErrDenied
// or ErrLogin if the user has lost the right. A later loop continues where this one stopped. Only one
// may run at a time.
func (s *Subscription) Messages(ctx context.Context) iter.Seq2[Message, error] {
	return func(yield func(Message, error) bool) {
		for next := make([]pubsub.Delivery, 0, 1); ; {
			var err error
			if next, err = s.inbox.Next(ctx, next[:0], 0); err != nil {
				yield(Message{}, err)
				return
			}
			m := Message{Channel: next[0].To.Name, Payload: bytes.Clone(next[0].Payload)}
			if via := next[0].Via; via.Kind == pubsub.Pattern {
				m.Pattern = via.Name
			}
			if !yield(m, nil) {
				return
			}
		}
	}
}

// Close unsubscribes, and drops the messages that were not read. Any goroutine may call it, also twice.
func (s *Subscription) Close() { s.inbox.Close() }
