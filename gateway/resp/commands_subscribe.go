package resp

import (
	"slices"

	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// The SUBSCRIBE family. Its commands answer with one push for each channel, so they cannot be part of
// MULTI, whose reply has one element for each command.

// kindPrefixes are the first letters of the commands and pushes for each kind of topic.
var kindPrefixes = [...]string{pubsub.Channel: "", pubsub.Pattern: "p", pubsub.Shard: "s"}

// topicCounts is the number of a connection's topics of each kind.
type topicCounts [len(kindPrefixes)]int

// reported returns the count in a confirmation. Shard channels are counted apart from the others.
func (n topicCounts) reported(kind pubsub.Kind) int {
	if kind == pubsub.Shard {
		return n[pubsub.Shard]
	}
	return n[pubsub.Channel] + n[pubsub.Pattern]
}

// connSubscriptions is the state of a connection while it has subscriptions.
type connSubscriptions struct {
	subscriber *pubsub.Subscriber
	counts     topicCounts
	keyspace   int  // topics that may match keyspace events
	plainShard bool // the connection counts in Commands.plainShardClients
}

// pushReceiver passes messages to a connection. It implements pubsub.Receiver.
type pushReceiver struct{ queue *pushQueue }

func (r pushReceiver) Receive(m *pubsub.Message, via pubsub.Topic) bool {
	return r.queue.add(push{m.Size(), func(w *Writer) {
		switch via.Kind {
		case pubsub.Pattern:
			w.Push(4)
			w.BulkString("pmessage")
			w.BulkString(via.Name)
		case pubsub.Shard:
			w.Push(3)
			w.BulkString("smessage")
		default:
			w.Push(3)
			w.BulkString("message")
		}
		w.BulkString(m.To.Name)
		w.Bulk(m.Payload)
	}})
}

func (r pushReceiver) End(err error) { r.queue.disconnect(err) }

// inSubscriberMode reports whether the connection speaks RESP2 and has subscriptions. Its client then
// cannot tell replies from messages, so most commands are refused.
func (cs *connState) inSubscriberMode() bool { return cs.subscriptions != nil && cs.out.Proto() == 2 }

// refusedInSubscriberMode replies with an error and returns true, unless the command is allowed.
func (cs *connState) refusedInSubscriberMode(spec *Spec) bool {
	if spec.Group == pubsubGroup && spec.Flags&NoScript != 0 || spec.Name == "ping" || spec.Name == "quit" || spec.Name == "reset" {
		return false
	}
	cs.refuse("ERR Can't execute '" + spec.Name + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	return true
}

func subscribing(kind pubsub.Kind) commandAction {
	return commandAction{standalone: withBus(func(cs *connState, c Command) {
		topics := topicsOf(kind, c.Args[1:])
		added, err := cs.subscribe(topics)
		if err != nil {
			cs.settleSubscriptions()
			cs.fail(err)
			return
		}
		for i, t := range topics {
			if added[i] {
				cs.subscriptions.count(t, 1)
			}
			cs.confirm("subscribe", kind, &t.Name)
		}
		cs.settleSubscriptions()
		protocol.CountReply(cs.out)
	})}
}

// subscribe adds all the topics or none. It returns once their messages and keyspace events arrive.
func (cs *connState) subscribe(topics []pubsub.Topic) (added []bool, err error) {
	h := cs.commands
	if err := h.bus.Ready(cs.ctx); err != nil {
		return nil, err
	}
	if cs.subscriptions == nil {
		cs.subscriptions = &connSubscriptions{subscriber: h.bus.NewSubscriber(cs.ctx, pushReceiver{cs.session.pushes})}
	}
	s := cs.subscriptions
	if slices.ContainsFunc(topics, matchesKeyspace) {
		if err := h.feed.listen(cs.ctx, s.subscriber); err != nil {
			return nil, err
		}
	}
	if slices.Contains(topics, pubsub.Topic{Name: pubsub.SwitchMasterChannel}) {
		h.masters.current(cs.ctx) // a change is noticed only against a master that this member has seen
	}
	if t := topics[0]; t.Kind == pubsub.Shard && !s.plainShard && !cs.leadsSlotOf(t.Name) {
		s.plainShard = true
		h.plainShardClients.Add(1)
	}
	cs.session.pushes.drain(cs.out) // the earlier messages come before the confirmation
	return s.subscriber.Add(topics)
}

func (s *connSubscriptions) count(t pubsub.Topic, delta int) {
	s.counts[t.Kind] += delta
	if matchesKeyspace(t) {
		s.keyspace += delta
	}
}

func unsubscribing(kind pubsub.Kind) commandAction {
	return commandAction{standalone: func(cs *connState, c Command) {
		s, topics := cs.subscriptions, topicsOf(kind, c.Args[1:])
		if len(topics) == 0 && s != nil {
			for _, name := range s.subscriber.Names(kind) {
				topics = append(topics, pubsub.Topic{Kind: kind, Name: name})
			}
		}
		for _, t := range topics {
			if s != nil && s.subscriber.Remove(t) {
				s.count(t, -1)
				cs.session.pushes.drain(cs.out) // no message may follow the confirmation
			}
			cs.confirm("unsubscribe", kind, &t.Name)
		}
		if len(topics) == 0 {
			cs.confirm("unsubscribe", kind, nil)
		}
		cs.settleSubscriptions()
		protocol.CountReply(cs.out)
	}}
}

// confirm writes the push that confirms a change of one subscription. name is nil if there was none to end.
func (cs *connState) confirm(verb string, kind pubsub.Kind, name *string) {
	cs.out.Push(3)
	cs.out.BulkString(kindPrefixes[kind] + verb)
	if name == nil {
		cs.out.Null()
	} else {
		cs.out.BulkString(*name)
	}
	n := 0
	if cs.subscriptions != nil {
		n = cs.subscriptions.counts.reported(kind)
	}
	cs.out.Int(int64(n))
}

// settleSubscriptions publishes the connection's counts, and releases what it no longer needs.
func (cs *connState) settleSubscriptions() {
	s := cs.subscriptions
	switch {
	case s == nil:
		return
	case s.counts == topicCounts{}:
		cs.endSubscriptions()
		return
	case s.keyspace == 0:
		cs.commands.feed.unlisten(s.subscriber)
	}
	cs.session.update(func(c *Client) { c.topics = s.counts })
}

// endSubscriptions drops all subscriptions without confirmations.
func (cs *connState) endSubscriptions() {
	s := cs.subscriptions
	if s == nil {
		return
	}
	s.subscriber.Close()
	cs.commands.feed.unlisten(s.subscriber)
	if s.plainShard {
		cs.commands.plainShardClients.Add(-1)
	}
	cs.subscriptions = nil
	cs.session.update(func(c *Client) { c.topics = topicCounts{} })
}
