package pubsub

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/internal/encoding/glob"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

const (
	// MaxTopics limits the subscriptions of one subscriber, and maxSubscriptions those of a member.
	MaxTopics        = 1 << 16
	maxSubscriptions = 1 << 20
	// maxPatterns limits the distinct patterns of a member. Every message is matched against all of them.
	maxPatterns = 4096
)

// Receiver takes the messages of a [Subscriber]. Its methods are called under the lock of the member's
// subscriptions, so they must neither block nor call the Subscriber.
type Receiver interface {
	// Receive queues a message that matched the topic via. It returns false if its queue is full, which
	// ends the subscriber with ErrSlow.
	Receive(m *Message, via Topic) bool
	// End is called at most once, if the subscriber ends other than by its Close.
	End(err error)
}

// Stats describes pub/sub on one member. The first four fields are gauges.
type Stats struct {
	Subscriptions              int
	Channels, Patterns, Shards int // distinct names
	Published                  int // messages that entered at this member
	Delivered                  int // messages queued for its subscribers
	// Subscribers that were ended for not reading, and because the member had missed their messages.
	Slow, Missed int
}

// table holds the subscriptions of a member.
type table struct {
	mu     sync.Mutex // also guards the topics of every Subscriber
	topics [kinds]map[string]*audience
	stats  Stats
	closed error
}

// audience is the subscribers of one topic. It is never empty.
type audience struct {
	subscribers map[*Subscriber]struct{}
	glob        *glob.Glob // of a pattern
}

// each calls f for every subscription that matches a channel. The caller holds mu, and f may end subscribers.
func (t *table) each(to Topic, f func(*Subscriber, Topic)) {
	if a := t.topics[to.Kind][to.Name]; a != nil {
		for s := range a.subscribers {
			f(s, to)
		}
	}
	if to.Kind != Channel || len(t.topics[Pattern]) == 0 {
		return
	}
	name := []byte(to.Name)
	for pattern, a := range t.topics[Pattern] {
		if a.glob.Match(name) {
			for s := range a.subscribers {
				f(s, Topic{Pattern, pattern})
			}
		}
	}
}

// deliver passes m to its subscribers on this member, and returns how many subscriptions got it.
func (t *table) deliver(m *Message) (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.each(m.To, func(s *Subscriber, via Topic) {
		switch {
		case m.Reveals != nil && s.who.May(*m.Reveals) != nil:
		case s.receiver.Receive(m, via):
			n++
		default:
			s.end(ErrSlow)
		}
	})
	t.stats.Delivered += n
	return n
}

// interrupt ends the subscribers of a channel.
func (t *table) interrupt(to Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.each(to, func(s *Subscriber, _ Topic) { s.end(errSkipped) })
}

// endAll ends every subscriber. If final is set, later subscriptions fail with err too.
func (t *table) endAll(err error, final bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if final {
		t.closed = err
	}
	for kind := range t.topics {
		for _, a := range t.topics[kind] {
			for s := range a.subscribers {
				s.end(err)
			}
		}
	}
}

// Subscriber is the subscriptions of one connection or Inbox. One goroutine owns it, and must close it.
// It ends by itself when its user loses the right to one of its topics.
type Subscriber struct {
	table    *table
	receiver Receiver
	who      *access.Who
	unwatch  func() // stops watching the user's rights; nil without a user

	topics [kinds]map[string]struct{}
	ended  error
}

// NewSubscriber returns a subscriber without topics, for the user of ctx.
func (b *Bus) NewSubscriber(ctx context.Context, r Receiver) *Subscriber {
	s := &Subscriber{table: &b.table, receiver: r, who: access.From(ctx)}
	if s.who != nil {
		_, s.unwatch = s.who.While(context.WithoutCancel(ctx), s.reviewRights)
	}
	return s
}

func (s *Subscriber) reviewRights() error {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	for kind := range kinds {
		for name := range s.topics[kind] {
			if err := s.who.May(Topic{kind, name}.Need()); err != nil {
				s.end(err)
				return err
			}
		}
	}
	return nil
}

// Add subscribes to all the topics or, if it fails, to none. It reports for each whether it is new.
func (s *Subscriber) Add(topics []Topic) (added []bool, err error) {
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := errors.Join(s.ended, t.closed); err != nil {
		return nil, err
	}
	added = make([]bool, len(topics))
	for i, topic := range topics {
		if added[i], err = s.add(topic); err == nil {
			continue
		}
		for j := range i {
			if added[j] {
				s.remove(topics[j])
			}
		}
		return nil, err
	}
	return added, nil
}

func (s *Subscriber) add(topic Topic) (added bool, err error) {
	if _, has := s.topics[topic.Kind][topic.Name]; has {
		return false, nil
	}
	if err := s.admit(topic); err != nil {
		return false, err
	}
	t := s.table
	a := t.topics[topic.Kind][topic.Name]
	if a == nil {
		a = &audience{subscribers: map[*Subscriber]struct{}{}}
		if topic.Kind == Pattern {
			a.glob = glob.Compile([]byte(topic.Name))
		}
		t.topics[topic.Kind][topic.Name] = a
	}
	if s.topics[topic.Kind] == nil {
		s.topics[topic.Kind] = map[string]struct{}{}
	}
	a.subscribers[s], s.topics[topic.Kind][topic.Name] = struct{}{}, struct{}{}
	t.stats.Subscriptions++
	return true, nil
}

// admit checks the limits and the user's rights. It runs under the lock, so that reviewRights cannot
// miss a topic that was allowed a moment before a revocation.
func (s *Subscriber) admit(topic Topic) error {
	const hint = "nothing was subscribed; unsubscribe from others first"
	patterns := s.table.topics[Pattern]
	switch {
	case len(s.topics[Channel])+len(s.topics[Pattern])+len(s.topics[Shard]) >= MaxTopics:
		return tooLarge(fmt.Sprintf("a subscriber has at most %d channels and patterns", MaxTopics), hint)
	case s.table.stats.Subscriptions >= maxSubscriptions:
		return tooLarge(fmt.Sprintf("a member has at most %d subscriptions", maxSubscriptions), hint)
	case topic.Kind == Pattern && len(patterns) >= maxPatterns && patterns[topic.Name] == nil:
		return tooLarge(fmt.Sprintf("a member has at most %d different patterns", maxPatterns), hint)
	}
	if err := topic.validate(); err != nil {
		return err
	}
	return s.who.May(topic.Need())
}

// Remove unsubscribes from a topic, and reports whether it was subscribed. The receiver gets no message
// for it afterwards.
func (s *Subscriber) Remove(topic Topic) bool {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	_, has := s.topics[topic.Kind][topic.Name]
	if has {
		s.remove(topic)
	}
	return has
}

func (s *Subscriber) remove(topic Topic) {
	t := s.table
	a := t.topics[topic.Kind][topic.Name]
	if delete(a.subscribers, s); len(a.subscribers) == 0 {
		delete(t.topics[topic.Kind], topic.Name)
	}
	delete(s.topics[topic.Kind], topic.Name)
	t.stats.Subscriptions--
}

func (s *Subscriber) removeAll() {
	for kind := range kinds {
		for name := range s.topics[kind] {
			s.remove(Topic{kind, name})
		}
	}
}

// Names returns the names of the topics of one kind, sorted.
func (s *Subscriber) Names(kind Kind) []string {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	return slices.Sorted(maps.Keys(s.topics[kind]))
}

// End ends the subscriber with an error, which its receiver is told. Any goroutine may call it.
func (s *Subscriber) End(err error) {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	s.end(err)
}

func (s *Subscriber) end(err error) {
	switch {
	case s.ended != nil:
		return
	case errors.Is(err, ErrSlow):
		s.table.stats.Slow++
	case errors.Is(err, ErrMissed):
		s.table.stats.Missed++
	}
	s.ended = err
	s.removeAll()
	s.receiver.End(err)
}

// Close removes all topics. Call it once.
func (s *Subscriber) Close() {
	if s.unwatch != nil {
		s.unwatch()
	}
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	s.ended = context.Canceled
	s.removeAll()
}
