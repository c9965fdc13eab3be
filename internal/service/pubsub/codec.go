package pubsub

import (
	"encoding/binary"
	"fmt"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// The first byte of a request between members. The numbers are part of the protocol.
const (
	opRelay       byte = iota + 1 // a batch; the answer has a count for each message
	opSubscribers                 // topics; the answers of this and the next two are names with counts
	opReceivers
	opList
	opRefresh
)

// maxMemberBytes limits the name of a member.
const maxMemberBytes = 64

func appendTopic(dst []byte, t Topic) []byte {
	return wire.AppendString(append(dst, byte(t.Kind)), t.Name)
}

func parseTopic(p *wire.Parser) Topic {
	t := Topic{Kind(p.Byte()), p.String(MaxNameBytes)}
	if t.Kind >= kinds {
		p.Fail(wire.ErrMalformed)
		return Topic{}
	}
	return t
}

func appendTopics(dst []byte, topics []Topic) []byte {
	for _, t := range topics {
		dst = appendTopic(dst, t)
	}
	return dst
}

// parseTopics reads topics up to the end.
func parseTopics(p *wire.Parser) (topics []Topic) {
	for p.Len() > 0 {
		if topics = append(topics, parseTopic(p)); len(topics) > MaxTopics {
			p.Fail(wire.ErrFieldTooLong)
		}
	}
	return topics
}

// validateTopics checks that topics fit into one request.
func validateTopics(topics []Topic) error {
	size := 0
	for _, t := range topics {
		if err := t.validate(); err != nil {
			return err
		}
		size += len(t.Name)
	}
	if len(topics) > MaxTopics || size > maxCensusBytes {
		return tooLarge(fmt.Sprintf("a request names at most %d channels, of %d MiB together", MaxTopics, maxCensusBytes>>20), "split it")
	}
	return nil
}

func appendMessage(dst []byte, m *Message) []byte {
	return wire.AppendBytes(appendTopic(dst, m.To), m.Payload)
}

// parseMessage copies the payload, so that a queued message does not keep its whole frame in memory.
func parseMessage(p *wire.Parser) *Message {
	m := &Message{To: parseTopic(p), Payload: append([]byte{}, p.Bytes(MaxPayloadBytes)...)}
	if m.To.Kind == Pattern {
		p.Fail(wire.ErrMalformed)
	}
	return m
}

func parseCount(p *wire.Parser) int { return int(min(p.Uvarint(), maxSubscriptions)) }

func appendCounts(counts map[string]int) (dst []byte, err error) {
	for name, n := range counts {
		if dst = binary.AppendUvarint(wire.AppendString(dst, name), uint64(n)); len(dst) > maxCensusBytes {
			return nil, tooLarge(fmt.Sprintf("the names of a member's channels have more than %d MiB", maxCensusBytes>>20), "give a pattern")
		}
	}
	return dst, nil
}

func (b *batch) append(dst []byte) []byte {
	dst = wire.AppendString(dst, b.from)
	for _, n := range []uint64{b.id.session, b.id.seq, b.missed.all, uint64(len(b.missed.channels))} {
		dst = binary.AppendUvarint(dst, n)
	}
	for to, seq := range b.missed.channels {
		dst = binary.AppendUvarint(appendTopic(dst, to), seq)
	}
	for _, m := range b.messages {
		dst = appendMessage(dst, m)
	}
	return dst
}

func parseBatch(p *wire.Parser) *batch {
	b := &batch{from: p.String(maxMemberBytes), id: batchID{p.Uvarint(), p.Uvarint()}, missed: missedSet{all: p.Uvarint()}}
	for n := p.Uvarint(); n > 0 && p.Err() == nil; n-- {
		b.missed.add(parseTopic(p), p.Uvarint())
	}
	for p.Len() > 0 {
		b.messages = append(b.messages, parseMessage(p))
	}
	return b
}
