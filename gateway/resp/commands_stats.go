package resp

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/gateway/internal/cmdstats"
)

// The commands that show and reset the statistics of a port.

// initStats numbers the commands in order of name, and creates their statistics.
func (h *Commands) initStats() {
	h.statsNames = slices.Sorted(maps.Keys(h.table.byName))
	h.statsIDs = make(map[*Spec]cmdstats.ID, len(h.statsNames))
	for i, name := range h.statsNames {
		h.statsIDs[h.table.byName[name]] = cmdstats.ID(i + 1)
	}
	h.commandStats = cmdstats.NewTable(cmdstats.ID(len(h.statsNames)))
	h.statsAtReset.Store(&Stats{})
}

func infoCommands(cs *connState, b *strings.Builder) {
	for i, name := range cs.commands.statsNames {
		s := cs.commands.commandStats.Read(cmdstats.ID(i + 1))
		if s.Calls > 0 || s.Rejected > 0 || s.Failed > 0 {
			infoLine(b, "cmdstat_"+name, fmt.Sprintf("calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
				s.Calls, s.Micros, float64(s.Micros)/float64(max(s.Calls, 1)), s.Rejected, s.Failed))
		}
	}
}

// infoPercentiles gives each percentile as the upper bound of its bucket, so it may be up to twice too high.
func infoPercentiles(cs *connState, b *strings.Builder) {
	for i, name := range cs.commands.statsNames {
		if s := cs.commands.commandStats.Read(cmdstats.ID(i + 1)); s.Calls > 0 {
			infoLine(b, "latency_percentiles_usec_"+name, fmt.Sprintf("p50=%d.000,p99=%d.000,p99.9=%d.000",
				percentileMicros(&s, 500), percentileMicros(&s, 990), percentileMicros(&s, 999)))
		}
	}
}

func percentileMicros(s *cmdstats.Stats, perMille uint64) int64 {
	bucket := 0
	for sum := s.Histogram[0]; sum*1000 < s.Calls*perMille && bucket < cmdstats.Buckets-1; sum += s.Histogram[bucket] {
		bucket++
	}
	return cmdstats.BoundMicros(bucket)
}

// expiredKeys returns how many keys have expired on the member's replicas since its start.
func (h *Commands) expiredKeys(ctx context.Context) int64 {
	node := h.grid.Node()
	if node == nil {
		return 0
	}
	_, _ = node.Monitor().Sample(ctx) // it updates the count, and fails only if the connection has ended
	return node.Monitor().Expired.Load()
}

// minRateWindow is the least time that the rates of INFO are averaged over.
const minRateWindow = time.Second

// trafficRates are per second.
type trafficRates struct{ commands, bytesIn, bytesOut float64 }

// rateSampler derives rates from the counters at two calls of INFO, so that a port that nobody asks does no work.
type rateSampler struct {
	mu    sync.Mutex
	at    time.Duration // in the port's uptime
	stats Stats
	rates trafficRates
}

// read returns the rates since the previous sample, or the previous rates if that is more recent than minRateWindow.
func (r *rateSampler) read(now time.Duration, s *Stats) trafficRates {
	r.mu.Lock()
	defer r.mu.Unlock()
	if window := now - r.at; window >= minRateWindow {
		rate := func(count, before int64) float64 { return float64(max(count-before, 0)) / window.Seconds() }
		r.rates = trafficRates{rate(s.Commands, r.stats.Commands), rate(s.BytesIn, r.stats.BytesIn), rate(s.BytesOut, r.stats.BytesOut)}
		r.at, r.stats = now, *s
	}
	return r.rates
}

// latencyHistogram replies for the named commands that have been called, or for all of them. The name of a container
// stands for its subcommands.
func latencyHistogram(cs *connState, c Command) {
	h := cs.commands
	wanted := map[*Spec]bool{}
	for _, name := range c.Args[2:] {
		wanted[h.table.Find(name)] = true
	}
	var names []string
	var stats []cmdstats.Stats
	for i, name := range h.statsNames {
		container, _, _ := strings.Cut(name, "|")
		if len(wanted) > 0 && !wanted[h.table.byName[name]] && !wanted[h.table.byName[container]] {
			continue
		}
		if s := h.commandStats.Read(cmdstats.ID(i + 1)); s.Calls > 0 {
			names, stats = append(names, name), append(stats, s)
		}
	}
	cs.out.Map(len(names))
	for i, name := range names {
		cs.out.BulkString(name)
		writeHistogram(cs.out, &stats[i])
	}
}

// writeHistogram writes the cumulative count at each bucket that is not empty.
func writeHistogram(w *Writer, s *cmdstats.Stats) {
	w.Map(2)
	w.BulkString("calls")
	w.Int(int64(s.Calls))
	w.BulkString("histogram_usec")
	used := 0
	for _, calls := range s.Histogram {
		used += int(min(calls, 1))
	}
	w.Map(used)
	sum := uint64(0)
	for bucket, calls := range s.Histogram {
		if sum += calls; calls > 0 {
			w.Int(cmdstats.BoundMicros(bucket))
			w.Int(int64(sum))
		}
	}
}

// configResetStat resets what INFO and LATENCY HISTOGRAM show. The server's counters also feed the metrics, which must
// not fall, so INFO subtracts their values at the reset.
func configResetStat(cs *connState, _ Command) {
	h := cs.commands
	h.errors.reset()
	h.commandStats.Reset()
	h.statsAtReset.Store(new(h.stats()))
	h.expiredAtReset.Store(h.expiredKeys(cs.ctx))
	h.refusedLogins.Store(0)
	h.lookups.hits.Store(0)
	h.lookups.misses.Store(0)
	cs.lookups.lookupCounts = lookupCounts{}
	cs.out.OK()
}
