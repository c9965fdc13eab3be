package web

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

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

var (
	descChannelSubs = prometheus.NewDesc("spacegrid_pubsub_subscriptions", "Subscriptions to channels and patterns on this member.", nil, nil)
	descPublished   = prometheus.NewDesc("spacegrid_pubsub_published_total", "Messages that were published at this member.", nil, nil)
	descDelivered   = prometheus.NewDesc("spacegrid_pubsub_delivered_total", "Messages that were queued for this member's subscribers.", nil, nil)
	descEnded       = prometheus.NewDesc("spacegrid_pubsub_ended_total", "Subscribers that were ended because they missed messages.", []string{"reason"}, nil)
)

func (s *Server) collectChannels(out chan<- prometheus.Metric) {
	bus, ok := engine.Host(s.grid).PubSub().(*pubsub.Bus)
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
