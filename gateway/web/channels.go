package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/tracing/porttrace"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// Pub/sub: the route that publishes, and the WebSocket messages subscribe and publish.

var codeMissed = Code{
	"E2110", "MESSAGES_MISSED", http.StatusConflict, true,
	"The subscription to channels has ended, and messages may be missing.", "Subscribe again, then read the current state.",
}

// publish sends the request's body, as it is, to a channel.
func (s *Server) publish(w http.ResponseWriter, r *http.Request) error {
	payload, err := readBody(r)
	if err != nil {
		return err
	}
	receivers, err := s.grid.Publish(r.Context(), r.PathValue("channel"), payload)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, map[string]int{"receivers": receivers})
}

// channelFrame holds the fields of the client's messages about channels.
type channelFrame struct {
	Channels []string        `json:"channels"` // subscribe
	Patterns []string        `json:"patterns"`
	Channel  string          `json:"channel"` // publish
	Payload  json.RawMessage `json:"payload"`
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
	return nil, invalid("the payload is not a string", `send text, or {"$bytes":"BASE64"}; an object has to be encoded as JSON text first`)
}

// publish blocks the reader until the message is published, which keeps the client's messages in order.
func (c *socket) publish(f *clientFrame) error {
	ctx, cancel := c.server.withTimeout(access.With(c.server.ctx, c.who), c.server.limits.RequestTimeout)
	defer cancel()
	ctx, span := porttrace.StartMessage(ctx, "WebSocket publish", f.Traceparent, f.Tracestate)
	payload, err := parsePayload(f.Payload)
	receivers := 0
	if err == nil {
		receivers, err = c.server.grid.Publish(ctx, f.Channel, payload)
	}
	endMessageSpan(span, err)
	if err != nil {
		return c.answer(newErrorFrame(f.ID, problemOf(err)))
	}
	return c.answer(fmt.Appendf(nil, `{"t":"published","id":%d,"receivers":%d}`, f.ID, receivers))
}

// subscribe starts a subscription to channels. It shares the ids, the limit and the queue of watches, but
// needs no credit: a publisher cannot be slowed down.
func (c *socket) subscribe(f *clientFrame) error {
	limits := &c.server.limits.Sockets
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
			return problem(codeMissed, "the client does not read its messages")
		} else if errors.Is(err, grid.ErrMissedMessages) {
			return problem(codeMissed, detail(err))
		} else if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func messageFrame(id uint32, m *grid.Message) []byte {
	b := strconv.AppendUint([]byte(`{"t":"message","id":`), uint64(id), 10)
	b = appendKey(append(b, `,"channel":`...), []byte(m.Channel))
	if m.Pattern != "" {
		b = appendKey(append(b, `,"pattern":`...), []byte(m.Pattern))
	}
	return append(appendKey(append(b, `,"payload":`...), m.Payload), '}')
}

var (
	descChannelSubs = prometheus.NewDesc("spacegrid_pubsub_subscriptions", "Subscriptions to channels and patterns on this member.", nil, nil)
	descPublished   = prometheus.NewDesc("spacegrid_pubsub_published_total", "Messages that were published at this member.", nil, nil)
	descDelivered   = prometheus.NewDesc("spacegrid_pubsub_delivered_total", "Messages that were queued for this member's subscribers.", nil, nil)
	descEnded       = prometheus.NewDesc("spacegrid_pubsub_ended_total", "Subscribers that were ended because they missed messages.", []string{"reason"}, nil)
)

func (s *Server) collectChannels(out chan<- prometheus.Metric) {
	bus, ok := s.grid.Host().PubSub().(*pubsub.Bus)
	if !ok {
		return
	}
	stats := bus.Stats()
	out <- prometheus.MustNewConstMetric(descChannelSubs, prometheus.GaugeValue, float64(stats.Subscriptions))
	out <- prometheus.MustNewConstMetric(descPublished, prometheus.CounterValue, float64(stats.Published))
	out <- prometheus.MustNewConstMetric(descDelivered, prometheus.CounterValue, float64(stats.Delivered))
	out <- prometheus.MustNewConstMetric(descEnded, prometheus.CounterValue, float64(stats.Slow), "slow")
	out <- prometheus.MustNewConstMetric(descEnded, prometheus.CounterValue, float64(stats.Missed), "missed")
}
