package web

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/status/meter"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/version"
)

// resultOK is the result of what succeeded. Other results are the names of
// codes, in lower case.
const resultOK = meter.OK

// scrapeTimeout bounds what a scrape waits for the member. What it has not said
// by then is left out.
const scrapeTimeout = 2 * time.Second

// maxSpaceSeries bounds the spaces that are shown one by one: a grid may have
// thousands, a monitoring system should not get them all.
const maxSpaceSeries = overview.MaxSpaces

// Metrics is what /metrics publishes. Labels have low cardinality: operations, ports (the label
// "door"), results, groups, sinks and spaces, never keys or clients. All methods may be called
// concurrently.
type Metrics struct {
	registry *prometheus.Registry
	requests meter.Requests
	resets   *prometheus.CounterVec
	refused  prometheus.Counter
	feedEnds *prometheus.CounterVec
	// source is the server whose member and sockets are shown; nil: none.
	source atomic.Pointer[Server]
}

// Descriptions of what is computed when it is asked for.
var (
	descSockets = prometheus.NewDesc("spacegrid_ws_connections", "Open WebSocket connections.", nil, nil)
	descSubs    = prometheus.NewDesc("spacegrid_ws_subscriptions", "Open subscriptions.", nil, nil)
	descQueue   = prometheus.NewDesc("spacegrid_ws_queue_bytes", "Bytes waiting for subscribers.", nil, nil)

	descFeeds   = prometheus.NewDesc("spacegrid_changes_clients", "Clients that follow changes over plain HTTP.", nil, nil)
	descWaiting = prometheus.NewDesc("spacegrid_changes_queue_bytes", "Bytes waiting for clients that follow changes over plain HTTP.", nil, nil)

	descReady   = prometheus.NewDesc("spacegrid_member_ready", "1 if the member serves what it holds.", nil, nil)
	descBytes   = prometheus.NewDesc("spacegrid_member_bytes", "Bytes of records on this member.", nil, nil)
	descLog     = prometheus.NewDesc("spacegrid_changelog_bytes", "Bytes of changes that this member keeps for sinks and subscribers.", nil, nil)
	descSpill   = prometheus.NewDesc("spacegrid_changelog_disk_bytes", "Bytes on disk of changes that memory has no room for.", nil, nil)
	descHeld    = prometheus.NewDesc("spacegrid_member_entries", "Entries on this member, all replicas.", nil, nil)
	descEntries = prometheus.NewDesc("spacegrid_space_entries", "Entries of a space on this member, all replicas.", []string{"space"}, nil)
	descEvicted = prometheus.NewDesc("spacegrid_space_evicted_total", "Entries that the eviction policy of a space has deleted from this member's replicas.", []string{"space"}, nil)
	descCounted = prometheus.NewDesc("spacegrid_space_counted_bytes", "Bytes that count against the memory limit of a space with an eviction policy.", []string{"space"}, nil)
	descLeads   = prometheus.NewDesc("spacegrid_groups_led", "Groups that this member leads.", nil, nil)
	descTerm    = prometheus.NewDesc("spacegrid_raft_term", "Term of a group as this member knows it.", []string{"group"}, nil)
	descApplied = prometheus.NewDesc("spacegrid_raft_applied_index", "Last log entry applied by this member.", []string{"group"}, nil)
	descLeader  = prometheus.NewDesc("spacegrid_raft_is_leader", "1 if this member leads the group.", []string{"group"}, nil)

	descBacklog      = prometheus.NewDesc("spacegrid_pump_backlog_changes", "Changes not yet durable in a sink.", []string{"sink"}, nil)
	descBacklogBytes = prometheus.NewDesc("spacegrid_pump_backlog_bytes", "Bytes of changes not yet durable in a sink, estimated.", []string{"sink"}, nil)
	descDead         = prometheus.NewDesc("spacegrid_pump_dead_letters", "Changes that a sink has refused for good.", []string{"sink"}, nil)
	descWritten      = prometheus.NewDesc("spacegrid_pump_written_total", "Changes handed to a sink, after folding.", []string{"sink"}, nil)
	descDurable      = prometheus.NewDesc("spacegrid_pump_durable_total", "Changes that a sink has got, folded ones included.", []string{"sink"}, nil)
	descBatches      = prometheus.NewDesc("spacegrid_pump_batches_total", "Batches that a sink has got.", []string{"sink"}, nil)
	descRetries      = prometheus.NewDesc("spacegrid_pump_retries", "Failed calls of a sink in a row.", []string{"sink"}, nil)
	descAlarm        = prometheus.NewDesc("spacegrid_pump_alarm", "1 while a sink deserves attention, by reason; spacegrid pump status says what to do.", []string{"sink", "alarm"}, nil)
	descFailures     = prometheus.NewDesc("spacegrid_pump_failures_total", "Failed calls of a sink.", []string{"sink"}, nil)
	descParked       = prometheus.NewDesc("spacegrid_pump_parked_changes", "Changes that wait for dead letters of a sink.", []string{"sink"}, nil)
	descBroken       = prometheus.NewDesc("spacegrid_pump_breaker_open", "1 if a sink has failed repeatedly and is tried now and then only.", []string{"sink"}, nil)
	descResyncs      = prometheus.NewDesc("spacegrid_pump_resyncs_total", "Partitions of a sink that were resynced from a snapshot.", []string{"sink"}, nil)
	descHostTerm     = prometheus.NewDesc("spacegrid_pump_host_term", "Term of the member that hosts the producer of a broker sink; it grows when the host changes.", []string{"sink", "host"}, nil)
	descLag          = prometheus.NewDesc("spacegrid_pump_lag_seconds", "Age of the oldest change not yet durable in a sink.", []string{"sink"}, nil)
)

// NewMetrics returns metrics with a registry of their own.
func NewMetrics() *Metrics {
	m := &Metrics{
		registry: prometheus.NewRegistry(),
		resets: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "spacegrid_ws_resets_total", Help: "Subscriptions that had to begin again, by reason.",
		}, []string{"reason"}),
		refused: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "spacegrid_ws_refused_total", Help: "WebSocket connections closed for breaking the protocol or a limit.",
		}),
		feedEnds: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "spacegrid_changes_ended_total", Help: "Answers of changes that have ended, by reason.",
		}, []string{"reason"}),
	}
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "spacegrid_build_info", Help: "Always 1; the labels say what is running.",
		ConstLabels: prometheus.Labels{"version": version.Program, "go": runtime.Version()},
	})
	info.Set(1)
	m.registry.MustRegister(m.resets, m.refused, m.feedEnds, info, (*memberCollector)(m),
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Registry returns the registry, for further collectors of the process.
func (m *Metrics) Registry() *prometheus.Registry { return m.registry }

// Observation is one request that a port has answered.
type Observation struct {
	Door   string // the port: http, resp, …
	Op     string // what was asked for: read, write, take, …
	Result string // ok, or the lower-case name of a code
	Took   time.Duration
}

// Observe counts a request.
func (m *Metrics) Observe(o Observation) {
	m.requests.Op(o.Door, o.Op).Add(1, o.Result, o.Took)
}

// watch makes s the source of what is computed at a scrape.
func (m *Metrics) watch(s *Server) { m.source.Store(s) }

func (m *Metrics) unwatch(s *Server) { m.source.CompareAndSwap(s, nil) }

func (s *Server) publishMetrics(w http.ResponseWriter, r *http.Request) error {
	promhttp.HandlerFor(s.metrics.registry, promhttp.HandlerOpts{EnableOpenMetrics: true}).ServeHTTP(w, r)
	return nil
}

// memberCollector asks the member and the sockets when it is scraped.
type memberCollector Metrics

// Describe sends nothing: which of the metrics there are depends on the member.
func (c *memberCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *memberCollector) Collect(out chan<- prometheus.Metric) {
	s := c.source.Load()
	(*Metrics)(c).collectRequests(s, out)
	if s == nil {
		return
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	n := s.sockets.Totals()
	gauge(descSockets, float64(n.Connections))
	gauge(descSubs, float64(n.Subscriptions))
	gauge(descQueue, float64(n.Bytes))
	feeds, waiting := s.feeds.totals()
	gauge(descFeeds, float64(feeds))
	gauge(descWaiting, float64(waiting))
	s.collectUnits(out)
	s.collectRoomAnswers(out)
	s.collectShield(out)
	s.collectSecurity(out)
	s.collectChannels(out)
	s.collectRedisTransactions(out)
	collectSpans(out)
	if s.config.Self == "" {
		return
	}
	s.collectLoads(out)
	if s.monitor != nil {
		collectViews(s.ctx, s.monitor, out)
		out <- histogram(descCommits, s.monitor.Commits.Read())
		out <- histogram(descSyncs, s.monitor.Syncs.Read())
		collectMonitor(s.ctx, s.monitor, gauge, out)
	}
	ctx, cancel := context.WithTimeout(s.ctx, scrapeTimeout)
	defer cancel()
	said, err := overview.RationedValue(ctx, s.scraped, overview.Fresh, func() scrapeResult { return s.scrape(ctx) })
	if err != nil {
		return
	}
	if said.status != nil {
		said.status.collect(gauge)
	}
	for _, x := range said.spaces[:min(len(said.spaces), maxSpaceSeries)] {
		gauge(descEntries, x.Entries, x.Name)
		if x.Counted > 0 || x.Evicted > 0 {
			gauge(descCounted, x.Counted, x.Name)
			out <- prometheus.MustNewConstMetric(descEvicted, prometheus.CounterValue, x.Evicted, x.Name)
		}
	}
	for i := range said.sinks {
		collectSink(&said.sinks[i], out)
	}
}

// scrapeResult holds the member's responses for one scrape. Missing parts are nil.
type scrapeResult struct {
	status *memberStatus
	spaces []spaceStatus
	sinks  []grid.SinkStatus
}

func (s *Server) scrape(ctx context.Context) (said scrapeResult) {
	err := errors.Join(s.ask(ctx, "spaces", &said.spaces), s.ask(ctx, "sinks", &said.sinks), s.ask(ctx, "status", &said.status))
	if err != nil {
		s.log.Debug("some metrics are left out", "err", err)
	}
	return said
}

// collectSink publishes how one sink is fed from this member. Its partitions are in
// the status: as series they would be too many.
func collectSink(pump *grid.SinkStatus, out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, append([]string{pump.Sink}, labels...)...)
	}
	gauge(descBacklog, float64(pump.BacklogChanges))
	gauge(descBacklogBytes, float64(pump.BacklogBytes))
	gauge(descLag, (time.Duration(pump.LagMillis) * time.Millisecond).Seconds())
	gauge(descDead, float64(pump.DeadLetters))
	gauge(descParked, float64(pump.Parked))
	gauge(descBroken, breakerGauge(pump.Breaker))
	gauge(descRetries, float64(pump.Retries))
	if pump.Host != "" {
		gauge(descHostTerm, float64(pump.HostTerm), pump.Host)
	}
	for _, alarm := range grid.SinkAlarms() {
		gauge(descAlarm, oneIf(slices.Contains(pump.Alarms, alarm)), alarm)
	}
	count := func(d *prometheus.Desc, v uint64) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), pump.Sink)
	}
	count(descWritten, pump.Written)
	count(descDurable, pump.Durable)
	count(descBatches, pump.Batches)
	count(descFailures, pump.Failures)
	count(descResyncs, pump.Resyncs)
}

// breakerGauge is 0 for a closed circuit breaker and 1 otherwise.
func breakerGauge(breaker string) float64 {
	if breaker == "closed" {
		return 0
	}
	return 1
}

// ask decodes what this member says of itself.
func (s *Server) ask(ctx context.Context, what string, v any) error {
	b, err := s.grid.Inspect(ctx, s.config.Self, what)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

// memberStatus is the part of a member's status that is published.
type memberStatus struct {
	Ready   bool    `json:"ready"`
	Entries float64 `json:"entries"`
	Bytes   float64 `json:"bytes"`
	Log     float64 `json:"log_bytes"`
	Spill   float64 `json:"spill_bytes"`
	Groups  []struct {
		Group   uint32  `json:"group"`
		Role    string  `json:"role"`
		Term    float64 `json:"term"`
		Applied float64 `json:"applied"`
	} `json:"groups"`
}

func (st *memberStatus) collect(gauge func(*prometheus.Desc, float64, ...string)) {
	gauge(descReady, oneIf(st.Ready))
	gauge(descHeld, st.Entries)
	gauge(descBytes, st.Bytes)
	gauge(descLog, st.Log)
	gauge(descSpill, st.Spill)
	led := 0.0
	for _, g := range st.Groups {
		label := strconv.FormatUint(uint64(g.Group), 10)
		leads := oneIf(g.Role == "leader")
		led += leads
		gauge(descTerm, g.Term, label)
		gauge(descApplied, g.Applied, label)
		gauge(descLeader, leads, label)
	}
	gauge(descLeads, led)
}

// spaceStatus is what a member says of a space.
type spaceStatus struct {
	Name    string  `json:"name"`
	Entries float64 `json:"entries"`
	Counted float64 `json:"counted_bytes"`
	Evicted float64 `json:"evicted"`
}

func oneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}
