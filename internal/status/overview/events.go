package overview

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// maxEvents bounds the events that are kept, maxEventBytes each of their texts.
	maxEvents     = 1000
	maxEventBytes = 1024
)

// Event is a line of a member's log, or the beginning or end of an alarm.
type Event struct {
	ID     uint64    `json:"id"` // grows, on the member that is asked, also over its restarts
	At     time.Time `json:"at"`
	Member string    `json:"member,omitempty"`
	Level  string    `json:"level"` // info, warn or error
	Says   string    `json:"says"`
	Detail string    `json:"detail,omitempty"`
	Alarm  string    `json:"alarm,omitempty"`
}

// events keeps the latest events, and numbers them.
type events struct {
	mu   sync.Mutex
	list []Event
	last uint64
}

func (e *events) add(x Event) {
	x.Says, x.Detail = shorten(x.Says), shorten(x.Detail)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.last == 0 {
		e.last = uint64(time.Now().UnixMicro()) // beyond the numbers of earlier lives
	}
	e.last++
	x.ID = e.last
	e.list = append(e.list[max(0, len(e.list)+1-maxEvents):], x)
}

// after returns the events after one, and all for a number that has not been given.
func (e *events) after(id uint64) []Event {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := uint64(len(e.list))
	if id <= e.last {
		n = min(n, e.last-id)
	}
	return append([]Event{}, e.list[len(e.list)-int(n):]...)
}

func (e *events) newest() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.last
}

func shorten(s string) string {
	if len(s) <= maxEventBytes {
		return s
	}
	return strings.ToValidUTF8(s[:maxEventBytes-len("…")], "") + "…"
}

// Record returns a logger that writes to log and also keeps the latest lines from level info on.
// A member that is opened with it shows them as events.
func Record(log *slog.Logger) *slog.Logger {
	return slog.New(recorder{next: log.Handler(), lines: &events{}})
}

type recorder struct {
	next   slog.Handler
	lines  *events
	group  string // what keys begin with
	detail string // the attributes so far
}

// Enabled implements slog.Handler.
func (r recorder) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || r.next.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (r recorder) Handle(ctx context.Context, line slog.Record) error {
	if line.Level >= slog.LevelInfo {
		for a := range line.Attrs {
			r = r.with(a)
		}
		r.lines.add(Event{At: line.Time, Level: strings.ToLower(line.Level.String()), Says: line.Message, Detail: strings.TrimSpace(r.detail)})
	}
	if !r.next.Enabled(ctx, line.Level) {
		return nil
	}
	return r.next.Handle(ctx, line)
}

// WithAttrs implements slog.Handler.
func (r recorder) WithAttrs(attrs []slog.Attr) slog.Handler {
	r.next = r.next.WithAttrs(attrs)
	for _, a := range attrs {
		if a.Key != "member" && a.Key != "self" { // an event says whose it is
			r = r.with(a)
		}
	}
	return r
}

// WithGroup implements slog.Handler.
func (r recorder) WithGroup(name string) slog.Handler {
	r.next, r.group = r.next.WithGroup(name), r.group+name+"."
	return r
}

func (r recorder) with(a slog.Attr) recorder {
	value := a.Value.Resolve().String()
	if value == "" || strings.ContainsAny(value, " \"\n") {
		value = strconv.Quote(value)
	}
	r.detail += " " + r.group + a.Key + "=" + value
	return r
}
