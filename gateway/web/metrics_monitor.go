package web

import (
	"context"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/status/meter"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// Descriptions of what the member's monitor knows.
var (
	descOps       = prometheus.NewDesc("spacegrid_ops_total", "Requests by operation, port (door) and result.", []string{"op", "door", "result"}, nil)
	descOpSeconds = prometheus.NewDesc("spacegrid_op_seconds", "Latency of requests at the port.", []string{"op", "door"}, nil)
	descCommits   = prometheus.NewDesc("spacegrid_commit_seconds", "Time from proposing a log entry to having applied it, on its leader.", nil, nil)
	descSyncs     = prometheus.NewDesc("spacegrid_sync_seconds", "Time that writing to the log on disk and syncing it took.", nil, nil)

	descGridAlarm    = prometheus.NewDesc("spacegrid_alarm", "1 while this member sees the alarm anywhere in the grid; spacegrid doctor says what to do.", []string{"name"}, nil)
	descLevel        = prometheus.NewDesc("spacegrid_cluster_level", "Level that the members have agreed on.", nil, nil)
	descTakers       = prometheus.NewDesc("spacegrid_waiting_commands", "Takes and claims that wait for an entry in the partitions that this member leads.", nil, nil)
	descQueued       = prometheus.NewDesc("spacegrid_group_queue_commands", "Commands that wait to be proposed to a group.", []string{"group"}, nil)
	descMemory       = prometheus.NewDesc("spacegrid_memory_live_bytes", "Memory that the last garbage collection has left.", nil, nil)
	descMemoryLimit  = prometheus.NewDesc("spacegrid_memory_limit_bytes", "Memory limit of the garbage collector, or else the memory of the machine.", nil, nil)
	descMemoryMax    = prometheus.NewDesc("spacegrid_memory_max_bytes", "Memory limit of the process: --max-memory.", nil, nil)
	descMemoryNeeded = prometheus.NewDesc("spacegrid_memory_needed_bytes", "Memory that counts against the limit of the process.", nil, nil)
	descDiskReserve  = prometheus.NewDesc("spacegrid_disk_reserve_bytes", "Free space below which writes that add data are refused.", nil, nil)
	descRefused      = prometheus.NewDesc("spacegrid_writes_refused_total", "Commands that this member has refused because some member lacks memory or disk space.", nil, nil)
	descDiskFree     = prometheus.NewDesc("spacegrid_disk_free_bytes", "Free space on the file system of the data directory.", nil, nil)
	descDiskSize     = prometheus.NewDesc("spacegrid_disk_size_bytes", "Size of the file system of the data directory.", nil, nil)
	descCopied       = prometheus.NewDesc("spacegrid_store_copied_time_seconds", "When this member's store was last copied, since 1970; 0 if never.", nil, nil)
)

// collectRequests publishes the requests counted by Observe and by the member's other ports. s may
// be nil.
func (m *Metrics) collectRequests(s *Server, out chan<- prometheus.Metric) {
	all := m.requests.Read()
	if s != nil && s.monitor != nil {
		for key, r := range s.monitor.Requests.Read() {
			if key.Door == portName {
				continue // sums all HTTP servers of the member; this server's are already included
			}
			for result, n := range all[key].Results {
				r.Results[result] += n
			}
			r.Times = r.Times.Plus(all[key].Times)
			all[key] = r
		}
	}
	for key, r := range all {
		out <- histogram(descOpSeconds, r.Times, key.Op, key.Door)
		for result, n := range r.Results {
			out <- prometheus.MustNewConstMetric(descOps, prometheus.CounterValue, float64(n), key.Op, key.Door, result)
		}
	}
}

func histogram(d *prometheus.Desc, t meter.Times, labels ...string) prometheus.Metric {
	buckets := make(map[float64]uint64, meter.Buckets)
	var below uint64
	bound := meter.Bound(0).Seconds()
	for _, n := range t.Counts[:meter.Buckets] {
		below += n
		buckets[bound] = below
		bound *= 2 // as prometheus.ExponentialBuckets does: the label has every digit
	}
	return prometheus.MustNewConstHistogram(d, t.Count(), float64(t.Micros)/1e6, buckets, labels...)
}

// collectMonitor publishes the member's sample and the alarms, as far as they come in time.
func collectMonitor(ctx context.Context, m *overview.Monitor, gauge func(*prometheus.Desc, float64, ...string), out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(ctx, scrapeTimeout)
	defer cancel()
	if s, err := m.Sample(ctx); err == nil {
		collectSample(s, gauge)
		out <- prometheus.MustNewConstMetric(descRefused, prometheus.CounterValue, float64(s.Limits.Refused))
		collectAdmission(s.Admission, out)
		collectReaders(s.Readers, out)
		collectOperations(s, out)
	}
	v, err := m.View(ctx)
	if err != nil {
		return
	}
	if v.Formed {
		gauge(descLevel, float64(v.Level))
	}
	collectJobs(v, out)
	collectRooms(v.Rooms, out)
	collectSite(v.Site, gauge)
	for _, k := range overview.Kinds() {
		gauge(descGridAlarm, oneIf(slices.ContainsFunc(v.Alarms, func(a overview.Alarm) bool { return a.Name == k.Name })), k.Name)
	}
}

func collectSample(s *overview.Sample, gauge func(*prometheus.Desc, float64, ...string)) {
	waiting := 0
	for _, g := range s.Groups {
		gauge(descQueued, float64(g.Queued), strconv.Itoa(g.Group))
		if g.Role == "leader" && g.Content != nil {
			waiting += g.Content.Waiting
		}
	}
	gauge(descTakers, float64(waiting))
	gauge(descMemory, float64(s.Process.Memory.Live))
	if limit := s.Process.Memory.Limit; limit > 0 {
		gauge(descMemoryLimit, float64(limit))
	}
	if s.Limits.MaxMemory > 0 {
		gauge(descMemoryMax, float64(s.Limits.MaxMemory))
		gauge(descMemoryNeeded, float64(s.Limits.NeededMemory))
	}
	if s.Disk == nil {
		return
	}
	gauge(descCopied, float64(max(0, s.Disk.Copied.Unix())))
	if s.Disk.Total > 0 {
		gauge(descDiskFree, float64(s.Disk.Free))
		gauge(descDiskReserve, float64(s.Limits.DiskReserve))
		gauge(descDiskSize, float64(s.Disk.Total))
	}
}
