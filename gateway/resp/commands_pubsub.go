package resp

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// PUBLISH and PUBSUB. Their counts cover the whole grid, because a plain client asks only one member.

const (
	// pubsubGroup is the group of the commands on channels, and onChannels their flag "pubsub".
	pubsubGroup Group = "pubsub"
	onChannels  Flags = 1 << 31
)

var errNoMember = errors.New("channels and client tracking need the Redis port of a member")

func pubsubCommands() []Spec {
	const (
		subscribing = onChannels | anytimePlain
		publishing  = onChannels | anytime | Fast
		asking      = onChannels | anytime
	)
	return []Spec{
		{"psubscribe", -2, subscribing, noKeys, pubsubGroup, "2.0.0", "Subscribes to the channels that match patterns.", nil},
		{"publish", 3, publishing, noKeys, pubsubGroup, "2.0.0", "Sends a message to the subscribers of a channel on all members.", nil},
		{"pubsub", -2, 0, noKeys, pubsubGroup, "2.8.0", "Commands about channels.", []Spec{
			{"pubsub|channels", -2, asking, noKeys, pubsubGroup, "2.8.0", "Lists the channels that have subscribers.", nil},
			{"pubsub|help", 2, anytime, noKeys, pubsubGroup, "6.2.0", "Lists the subcommands.", nil},
			{"pubsub|numpat", 2, asking, noKeys, pubsubGroup, "2.8.0", "Counts the patterns that have subscribers.", nil},
			{"pubsub|numsub", -2, asking, noKeys, pubsubGroup, "2.8.0", "Counts the subscribers of channels.", nil},
			{"pubsub|shardchannels", -2, asking, noKeys, pubsubGroup, "7.0.0", "Lists the shard channels that have subscribers.", nil},
			{"pubsub|shardnumsub", -2, asking, noKeys, pubsubGroup, "7.0.0", "Counts the subscribers of shard channels.", nil},
		}},
		{"punsubscribe", -1, subscribing, noKeys, pubsubGroup, "2.0.0", "Unsubscribes from some or all patterns.", nil},
		{"spublish", 3, publishing, firstKey, pubsubGroup, "7.0.0", "Sends a message to the subscribers of a shard channel.", nil},
		{"ssubscribe", -2, subscribing, allKeys, pubsubGroup, "7.0.0", "Subscribes to shard channels.", nil},
		{"subscribe", -2, subscribing, noKeys, pubsubGroup, "2.0.0", "Subscribes to channels.", nil},
		{"sunsubscribe", -1, subscribing, allKeys, pubsubGroup, "7.0.0", "Unsubscribes from some or all shard channels.", nil},
		{"unsubscribe", -1, subscribing, noKeys, pubsubGroup, "2.0.0", "Unsubscribes from some or all channels.", nil},
	}
}

func pubsubActions() map[string]commandAction {
	// Inside MULTI, a local command runs after the commit.
	publishing := commandAction{local: withBus(publish), unbatched: pipelinePublish, inScript: withBus(publishAfterScript)}
	return map[string]commandAction{
		"publish": publishing, "spublish": publishing,

		"subscribe": subscribing(pubsub.Channel), "unsubscribe": unsubscribing(pubsub.Channel),
		"psubscribe": subscribing(pubsub.Pattern), "punsubscribe": unsubscribing(pubsub.Pattern),
		"ssubscribe": subscribing(pubsub.Shard), "sunsubscribe": unsubscribing(pubsub.Shard),

		"pubsub|channels":      {local: withBus(func(cs *connState, c Command) { cs.listChannels(pubsub.Channel, c) })},
		"pubsub|help":          {local: help},
		"pubsub|numpat":        {local: withBus(countPatterns)},
		"pubsub|numsub":        {local: withBus(func(cs *connState, c Command) { cs.countSubscribers(pubsub.Channel, c) })},
		"pubsub|shardchannels": {local: withBus(func(cs *connState, c Command) { cs.listChannels(pubsub.Shard, c) })},
		"pubsub|shardnumsub":   {local: withBus(func(cs *connState, c Command) { cs.countSubscribers(pubsub.Shard, c) })},
	}
}

// withBus refuses a command at a port that serves a remote grid.
func withBus(run func(*connState, Command)) func(*connState, Command) {
	return func(cs *connState, c Command) {
		if cs.commands.bus == nil {
			cs.fail(errNoMember)
			return
		}
		run(cs, c)
	}
}

// eachChannel is requiredRight.each for a command on channels.
func eachChannel(right access.Right, spec *Spec, c Command, check func(access.Need) error) error {
	if right == access.Publish {
		return check(access.Need{Right: right, Name: string(c.Args[1]), For: spec.Name})
	}
	kind := pubsub.Channel
	if spec.Name == "psubscribe" {
		kind = pubsub.Pattern
	}
	for _, topic := range topicsOf(kind, c.Args[1:]) {
		need := topic.Need()
		need.For = spec.Name
		if err := check(need); err != nil {
			return err
		}
	}
	return nil
}

func topicsOf(kind pubsub.Kind, names [][]byte) []pubsub.Topic {
	topics := make([]pubsub.Topic, len(names))
	for i, name := range names {
		topics[i] = pubsub.Topic{Kind: kind, Name: string(name)}
	}
	return topics
}

// messageOf returns the message of PUBLISH or SPUBLISH, which owns its bytes.
func messageOf(c Command) *pubsub.Message {
	m := &pubsub.Message{To: pubsub.Topic{Kind: pubsub.Channel, Name: string(c.Args[1])}, Payload: bytes.Clone(c.Args[2])}
	if isWord(c.Args[0], "SPUBLISH") {
		m.To.Kind = pubsub.Shard
	}
	return m
}

func publish(cs *connState, c Command) {
	n, err := cs.commands.bus.Publish(cs.ctx, messageOf(c))
	cs.answerCounted(int64(n), err)
}

// pipelinePublish sends a message and defers its reply, so that the messages of a pipeline share their
// round trips to the other members. Earlier commands on keys take effect first, because subscribers
// read what a message tells of.
func pipelinePublish(cs *connState, c Command) bool {
	bus := cs.commands.bus
	if bus == nil {
		return false
	}
	if cs.batch != nil && cs.batch.Len() > 0 || len(cs.pending) >= pipelineMaxOps {
		cs.flush()
	}
	m := messageOf(c)
	if err := bus.Check(cs.ctx, m); err != nil {
		cs.refuse(errorText(err))
		return true
	}
	sent := bus.Send(m)
	cs.addReply(c, 0, 0, func(cs *connState, _ *pendingReply) {
		n, err := sent.Wait(cs.ctx)
		cs.answerCounted(int64(n), err)
	})
	return true
}

// publishAfterScript holds a script's message until the commit, and replies with the present number of
// its receivers.
func publishAfterScript(cs *connState, c Command) {
	bus, m := cs.commands.bus, messageOf(c)
	if err := bus.Check(cs.ctx, m); err != nil {
		cs.fail(err)
		return
	}
	n, err := cs.receivers(m.To)
	if err == nil {
		cs.overlay.messages = append(cs.overlay.messages, m)
	}
	cs.answerCounted(int64(n), err)
}

// seesChannel reports whether the user may know of a channel's subscribers.
func (cs *connState) seesChannel(name string) bool {
	return slices.ContainsFunc([]access.Right{access.Subscribe, access.Publish, access.Monitor}, func(r access.Right) bool {
		return cs.login.who.May(access.Need{Right: r, Name: name}) == nil
	})
}

// visibleTopics returns the sorted names of the grid's topics that match a pattern and that the user may see.
func (cs *connState) visibleTopics(kind pubsub.Kind, pattern string) ([]string, error) {
	counts, err := cs.commands.bus.List(cs.ctx, kind, pattern)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(counts)), func(name string) bool { return !cs.seesChannel(name) }), err
}

func (cs *connState) listChannels(kind pubsub.Kind, c Command) {
	pattern := "*"
	switch len(c.Args) {
	case 2:
	case 3:
		pattern = string(c.Args[2])
	default:
		cs.error("ERR unknown subcommand or wrong number of arguments for '" + string(c.Args[1]) + "'. Try PUBSUB HELP.")
		return
	}
	names, err := cs.visibleTopics(kind, pattern)
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.Array(len(names))
	for _, name := range names {
		cs.out.BulkString(name)
	}
}

func countPatterns(cs *connState, _ Command) {
	names, err := cs.visibleTopics(pubsub.Pattern, "*")
	cs.answerCounted(int64(len(names)), err)
}

func (cs *connState) countSubscribers(kind pubsub.Kind, c Command) {
	topics := topicsOf(kind, c.Args[2:])
	counts, err := cs.commands.bus.Subscribers(cs.ctx, topics)
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.Array(2 * len(topics))
	for _, t := range topics {
		n := counts[t.Name]
		if n > 0 && (!cs.seesChannel(t.Name) || kind == pubsub.Shard && !cs.countsShard(t.Name)) {
			n = 0
		}
		cs.out.BulkString(t.Name)
		cs.out.Int(int64(n))
	}
}

// countsShard reports whether this member answers SHARDNUMSUB for a channel. A cluster client adds up the
// answers of all members, so only the leader of the slot does. But a plain client asks only its own
// member. It gives itself away by subscribing at a member that does not lead the slot.
func (cs *connState) countsShard(channel string) bool {
	return cs.commands.plainShardClients.Load() > 0 || cs.leadsSlotOf(channel)
}

// leadsSlotOf reports whether CLUSTER SLOTS names no other member for the slot of a channel.
func (cs *connState) leadsSlotOf(channel string) bool {
	h, slot := cs.commands, int(space.Slot([]byte(channel)))
	if len(engine.Router(h.grid).State().Members) <= 1 {
		return true
	}
	return !slices.ContainsFunc(h.ownership(cs.ctx), func(r slotRange) bool {
		return int(r.first) <= slot && slot <= int(r.last) && len(r.holders) > 0 && r.holders[0].name != string(h.grid.Node().Name())
	})
}
