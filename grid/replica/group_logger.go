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

	"github.com/spacegrid/spacegrid/internal/wire"
)

const (
	// raftWarnInterval is for how long a warning of raft is not given again about the same
	// member. While one is away, raft complains several times a second in every group.
	raftWarnInterval = time.Minute
	// unreachableGrace is for how long a member may be out of reach without a warning: members
	// do not start or stop at the same moment.
	unreachableGrace = 10 * time.Second
	// unreachableReset without a complaint ends such an absence. Raft's longest pause is shorter.
	unreachableReset = 15 * time.Second
)

// raftRoutine are raft's warnings and errors about the ordinary steps of an election, of a
// handover, and of a follower that catches up. That a snapshot has failed is said by who asked
// for it, unless the group was closed meanwhile.
var raftRoutine = []string{
	"skipping application of old log", "appendEntries rejected, sending older logs", "peer has newer term, stopping replication",
	"failed to contact", "failed to take snapshot",
}

// raftLogSink hands raft's lines on to slog. Raft calls much of what it does normal
// a warning, so every level is one lower here.
type raftLogSink struct {
	log *slog.Logger

	mu      sync.Mutex
	warned  map[string]time.Time  // warnings, by text and member
	outages map[string]peerOutage // likewise
}

// peerOutage is when raft has complained of a member that is out of reach.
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
		// Older entries are sent instead, or a snapshot.
	case isUnreachable(err) && !r.outlastsGrace(msg+peerArg(args), time.Now()):
	case level == hclog.Error && !r.warnedRecently(msg+peerArg(args), time.Now()):
		to = slog.LevelWarn
	case level == hclog.Warn:
		to = slog.LevelInfo
	}
	r.log.Log(context.Background(), to, "raft: "+msg, args...)
}

// isUnreachable reports whether a call failed as calls do while a member starts or stops.
func isUnreachable(err error) bool {
	return errors.Is(err, wire.ErrUnreachable) || errors.Is(err, wire.ErrBroken) || errors.Is(err, ErrNoGroup) ||
		errors.Is(err, raft.ErrTransportShutdown) || errors.Is(err, raft.ErrPipelineShutdown)
}

// outlastsGrace notes a complaint and tells whether it has been made for unreachableGrace.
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

// warnedRecently tells whether a warning was given not long ago, and notes it if not.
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

// peerArg returns the member that a line names, if it does.
func peerArg(args []any) string {
	for i := 0; i+1 < len(args); i += 2 {
		if args[i] == "peer" || args[i] == "target" {
			return fmt.Sprint(" ", args[i+1])
		}
	}
	return ""
}

// errorArg returns the error that a line names, if it does.
func errorArg(args []any) error {
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			return err
		}
	}
	return nil
}
