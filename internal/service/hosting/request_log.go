package hosting

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/service/errcode"
)

// requestLogBurst is how many lines about different requests a task may write at once, at each level. After those it writes
// one in each logEvery.
const requestLogBurst = 100

// requestLog is a token bucket for the lines that have a request's id. A caller who reports an id expects to find it, so
// failures that coincide are all logged.
type requestLog struct {
	mu      sync.Mutex
	full    time.Time // when the bucket is full again
	last    time.Time // of the last line
	request string    // in the last line
	dropped int       // since the last line
}

// take reports whether a line may be written, and how many were not since the last one. Repeats of a request get one line
// in each logEvery.
func (l *requestLog) take(request string, now time.Time) (dropped int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if request == l.request && now.Sub(l.last) < logEvery || l.full.Sub(now) > (requestLogBurst-1)*logEvery {
		l.dropped++
		return 0, false
	}
	if l.full.Before(now) {
		l.full = now
	}
	dropped = l.dropped
	l.full, l.last, l.request, l.dropped = l.full.Add(logEvery), now, request, 0
	return dropped, true
}

// FailCall counts and logs a run of a handler or a service whose error is neither a refusal nor transient. shown is the text
// that its caller gets, and so all that the task's last error may have.
func (t *Task) FailCall(request string, err error, shown string) {
	switch code := errcode.Of(err); code {
	case errcode.Constraint, errcode.Unfit:
		t.Count(Refused)
		t.NoteRequest(request, "the grid has refused what a function writes or looks for", "error", err)
		return
	case errcode.Failed:
		t.logRequest(&t.failures, slog.LevelWarn, request, "a function has returned an error that is no refusal", "error", err)
	default:
		t.NoteRequest(request, "a function has returned an error of the grid", "error", err)
	}
	t.Count(Failed)
	if shown != errcode.Escape(err.Error(), err) { // a guess of a hidden key could be checked against the id
		request = ""
	}
	t.keepErrorOf(request, shown)
}

// ReportRequest is Report for a failure, a panic or a timeout of a request with an id.
func (t *Task) ReportRequest(r Result, request, message string, args ...any) {
	t.Count(r)
	if r != Failed {
		t.logLimited(r, message, append(args, "request", request)...)
	} else {
		t.logRequest(&t.failures, slog.LevelWarn, request, message, args...)
	}
	t.keepErrorOf(request, failureText(message, args))
}

// NoteRequest logs an error that is no fault of the unit, at the level Info.
func (t *Task) NoteRequest(request, message string, args ...any) {
	t.logRequest(&t.notes, slog.LevelInfo, request, message, args...)
}

func (t *Task) logRequest(l *requestLog, level slog.Level, request, message string, args ...any) {
	dropped, ok := l.take(request, time.Now())
	if !ok {
		return
	}
	if args = append(args, "request", request); dropped > 0 {
		args = append(args, "not_logged", dropped)
	}
	t.log.Log(context.Background(), level, message, args...)
}
