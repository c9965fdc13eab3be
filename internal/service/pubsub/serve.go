package pubsub

import (
	"context"
	"encoding/binary"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// streamItemBytes is the size up to which the messages for a client are sent together.
const streamItemBytes = 64 << 10

func malformed(err error) error {
	return &space.Error{Code: space.CodeInvalid, Detail: "malformed request about channels: " + err.Error()}
}

// AnswerMember answers a request of another member's Bus.
func (b *Bus) AnswerMember(ctx context.Context, request []byte) ([]byte, error) {
	if b.ctx.Err() != nil {
		return nil, b.cfg.Unavailable
	}
	p := wire.NewParser(request)
	switch op := p.Byte(); op {
	case opRelay:
		if in := parseBatch(p); p.End() == nil {
			return b.receive(in)
		}
	case opSubscribers, opReceivers, opList:
		if topics := parseTopics(p); p.End() == nil {
			return b.table.count(op, topics)
		}
	case opRefresh:
		return nil, b.cfg.Refresh(ctx)
	}
	p.Fail(wire.ErrMalformed)
	return nil, malformed(p.Err())
}

// Call publishes the message of a [Client], and answers with the number of receivers.
func (b *Bus) Call(ctx context.Context, request []byte) ([]byte, error) {
	p := wire.NewParser(request)
	m := parseMessage(p)
	onlyCheck := p.Len() > 0 && p.Bool()
	if err := p.End(); err != nil {
		return nil, malformed(err)
	}
	if b.ctx.Err() != nil {
		return nil, b.cfg.Unavailable // the client's own handle is not closed
	}
	if onlyCheck {
		return nil, b.Check(ctx, m)
	}
	n, err := b.Publish(ctx, m)
	return binary.AppendUvarint(nil, uint64(n)), err
}

// Stream serves a subscription of a [Client] until it ends. The first item is empty, and confirms it.
func (b *Bus) Stream(ctx context.Context, request []byte, send func([]byte) error) error {
	p := wire.NewParser(request)
	topics := parseTopics(p)
	if err := p.End(); err != nil {
		return malformed(err)
	}
	if b.ctx.Err() != nil {
		return b.cfg.Unavailable
	}
	in, err := b.Subscribe(ctx, topics)
	if err != nil {
		return err
	}
	defer in.Close()
	for next := []Delivery(nil); err == nil; {
		var item []byte
		for _, d := range next {
			item = appendTopic(appendMessage(item, d.Message), d.Via)
		}
		if err = send(item); err == nil {
			next, err = in.Next(ctx, nil, streamItemBytes)
		}
	}
	return err
}
