package resp

import (
	"fmt"
	"maps"
	"slices"
	"strings"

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
	cs.out.OK()
}
