package live

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
	"github.com/spacegrid/spacegrid/internal/network/tracing/porttrace"
)

// channelFrame holds the fields of the client's messages about channels.
type channelFrame struct {
	Channels []string        `json:"channels"` // subscribe
	Patterns []string        `json:"patterns"`
	Channel  string          `json:"channel"` // publish
	Payload  json.RawMessage `json:"payload"`
}

// traceFrame holds the W3C trace context of a client's message, since a browser cannot set the headers of a
// WebSocket.
type traceFrame struct {
	Traceparent string `json:"traceparent"`
	Tracestate  string `json:"tracestate"`
}

// parsePayload reads a string, or the reserved object for bytes.
func parsePayload(text json.RawMessage) ([]byte, error) {
	if value, err := msgp.FromJSON(nil, text); err == nil {
		if payload, _, err := msgp.ReadString(value); err == nil {
			return payload, nil
		}
		if payload, _, err := msgp.ReadBytes(value); err == nil {
			return payload, nil
		}
	}
	return nil, &space.Error{
		Code: space.CodeInvalid, Detail: "the payload is not a string",
		Hint: `send text, or {"$bytes":"BASE64"}; an object has to be encoded as JSON text first`,
	}
}

// publish blocks the reader until the message is published, which keeps the client's messages in order.
func (c *socket) publish(f *clientFrame) error {
	ctx, cancel := context.WithTimeout(access.With(c.server.ctx, c.who), c.server.config.PublishTimeout)
	defer cancel()
	ctx, span := porttrace.StartMessage(ctx, "WebSocket publish", f.Traceparent, f.Tracestate)
	payload, err := parsePayload(f.Payload)
	receivers := 0
	if err == nil {
		receivers, err = c.server.grid.Publish(ctx, f.Channel, payload)
	}
	if err != nil {
		if span != nil {
			tracing.End(span, strings.ToLower(c.server.config.Explain(err).Name))
		}
		return c.answer(c.server.errorFrame(f.ID, err))
	}
	if span != nil {
		span.End()
	}
	return c.answer(fmt.Appendf(nil, `{"t":"published","id":%d,"receivers":%d}`, f.ID, receivers))
}

// subscribe starts a subscription to channels. It shares the ids, the limit and the queue of watches, but
// needs no credit: a publisher cannot be slowed down.
func (c *socket) subscribe(f *clientFrame) error {
	limits := &c.server.limits
	return c.add(&subscription{
		c: c, id: f.ID, channels: &grid.SubscribeOptions{Channels: f.Channels, Patterns: f.Patterns},
		queue: queue{id: f.ID, maxEvents: limits.QueueEvents, maxBytes: limits.QueueBytes}, moved: time.Now(),
	})
}

// relayMessages queues the messages of the subscription's channels until ctx ends or it fails.
func (s *subscription) relayMessages(ctx context.Context) error {
	sub, err := s.c.server.grid.Subscribe(ctx, *s.channels)
	if err != nil {
		return err
	}
	defer sub.Close()
	if s.c.answer(fmt.Appendf(nil, `{"t":"subscribed","id":%d}`, s.id)) != nil {
		return context.Canceled
	}
	for m, err := range sub.Messages(ctx) {
		if err == nil {
			err = s.push(ctx, item{kind: itemFrame, body: messageFrame(s.id, &m)}, nil)
		}
		if errors.Is(err, errSlow) {
			return ErrUnread
		} else if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func messageFrame(id uint32, m *grid.Message) []byte {
	b := strconv.AppendUint([]byte(`{"t":"message","id":`), uint64(id), 10)
	b = AppendKey(append(b, `,"channel":`...), []byte(m.Channel))
	if m.Pattern != "" {
		b = AppendKey(append(b, `,"pattern":`...), []byte(m.Pattern))
	}
	return append(AppendKey(append(b, `,"payload":`...), m.Payload), '}')
}
