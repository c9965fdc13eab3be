package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	// raftWarnInterval rate-limits a raft warning about the same member. While a member is down,
	// raft logs errors several times a second in every group.
	raftWarnInterval = time.Minute
	// unreachableGrace is how long a member may be unreachable without a warning, since members do
	// not start or stop at the same moment.
	unreachableGrace = 10 * time.Second
	// unreachableReset is the time without errors after which an outage counts as over. It exceeds
	// raft's longest backoff.
	unreachableReset = 15 * time.Second
)

// raftRoutine lists raft's warnings and errors for normal steps of an election, a leadership
// transfer or a follower's catch-up. A failed snapshot is reported by the code that requested it,
// unless the group has closed in the meantime.
var raftRoutine = []string{
	"skipping application of old log", "appendEntries rejected, sending older logs", "peer has newer term, stopping replication",
	"failed to contact", "failed to take snapshot",
}

// raftLogSink forwards raft's log lines to slog. Raft logs many normal events as warnings, so every
// level is lowered by one.
type raftLogSink struct {
	log *slog.Logger

	mu      sync.Mutex
	warned  map[string]time.Time  // time of the last warning, by message and member
	outages map[string]peerOutage // by message and member
}

// peerOutage is the first and last time that raft reported a member as unreachable.
type peerOutage struct{ first, last time.Time }

func newRaftLogger(log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Off, Output: io.Discard})
	l.RegisterSink(&raftLogSink{log: log, warned: map[string]time.Time{}, outages: map[string]peerOutage{}})
	return l
}

// Accept takes one line from raft.
func (r *raftLogSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	to := slog.LevelDebug
	switch err := errorArg(args); {
	case level < hclog.Warn, slices.Contains(raftRoutine, msg):
	case errors.Is(err, raft.ErrLogNotFound) && (msg == "failed to get log" || msg == "failed to get previous log"):
		// Raft falls back to older entries or to a snapshot.
	case isUnreachable(err) && !r.outlastsGrace(msg+peerArg(args), time.Now()):
	case level == hclog.Error && !r.warnedRecently(msg+peerArg(args), time.Now()):
		to = slog.LevelWarn
	case level == hclog.Warn:
		to = slog.LevelInfo
	}
	r.log.Log(context.Background(), to, "raft: "+msg, args...)
}

// isUnreachable reports whether err is one of the errors expected while a member starts or stops.
func isUnreachable(err error) bool {
	return errors.Is(err, wire.ErrUnreachable) || errors.Is(err, wire.ErrBroken) || errors.Is(err, ErrNoGroup) ||
		errors.Is(err, raft.ErrTransportShutdown) || errors.Is(err, raft.ErrPipelineShutdown)
}

// outlastsGrace records a complaint and reports whether it has recurred for unreachableGrace.
func (r *raftLogSink) outlastsGrace(complaint string, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.outages, func(_ string, a peerOutage) bool { return now.Sub(a.last) >= unreachableReset })
	first := now
	if a, ok := r.outages[complaint]; ok {
		first = a.first
	}
	r.outages[complaint] = peerOutage{first, now}
	return now.Sub(first) >= unreachableGrace
}

// warnedRecently reports whether warning was logged within raftWarnInterval, and records it if not.
func (r *raftLogSink) warnedRecently(warning string, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.warned, func(_ string, at time.Time) bool { return now.Sub(at) >= raftWarnInterval })
	if _, ok := r.warned[warning]; ok {
		return true
	}
	r.warned[warning] = now
	return false
}

// peerArg returns the member named in a log line's arguments, if any.
func peerArg(args []any) string {
	for i := 0; i+1 < len(args); i += 2 {
		if args[i] == "peer" || args[i] == "target" {
			return fmt.Sprint(" ", args[i+1])
		}
	}
	return ""
}

// errorArg returns the error among a log line's arguments, if any.
func errorArg(args []any) error {
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			return err
		}
	}
	return nil
}
