package web

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/live"
)

// feed turns a watch into lines for one client. The goroutine of fill reads from the grid and
// queues lines; the request's goroutine takes them with next and writes them. A full queue applies
// backpressure: it blocks fill, and with it the stream from the member. The backlog stays in the
// member's changelog.
type feed struct {
	watcher  *grid.Watcher
	limits   FeedLimits
	before   bool // changes say what they replaced
	snapshot bool // entries come before the next SnapshotEnd; belongs to fill

	more chan struct{} // one token: something was added
	room chan struct{} // one token: something was taken

	mu struct {
		sync.Mutex
		lines      []byte
		taken      int  // bytes that next has returned last, and that are being written
		whole      bool // the lines so far end with a whole command
		cursorSent bool // a cursor was among them
		full       bool // the next line waits for room
		over       bool // nothing more is added: there is enough, or err
		err        error
		feedEnd
	}

	// The rest belongs to next.
	marked time.Time // when the last cursor was taken, or what stood for it
	since  int       // bytes since then
}

func newFeed(w *grid.Watcher, limits FeedLimits, req *feedRequest, now time.Time) *feed {
	f := &feed{
		watcher: w, limits: limits, before: req.Before, snapshot: req.Cursor == "",
		more: make(chan struct{}, 1), room: make(chan struct{}, 1), marked: now,
	}
	f.mu.whole, f.mu.feedEnd = true, req.end(now, limits.Quiet)
	f.mu.cursorSent = req.wait != nil || req.Limit > 0 // the end tells it
	return f
}

// fill adds what happens until ctx ends, there is enough, or the watch fails.
func (f *feed) fill(ctx context.Context) {
	for e, err := range f.watcher.Events(ctx) {
		if err == nil {
			var line []byte
			if line, err = f.line(&e); err == nil {
				err = f.wait(ctx, len(line))
			}
			if err == nil && !f.add(&e, line) {
				return
			}
		}
		if err != nil {
			f.mu.Lock()
			f.mu.over, f.mu.err = true, err
			f.mu.Unlock()
			notify(f.more)
			return
		}
	}
}

// line is what an event looks like; nothing if the client need not know.
func (f *feed) line(e *grid.Event) (line []byte, err error) {
	switch e.Kind {
	case grid.Mark:
		return nil, nil
	case grid.Reset:
		f.snapshot = true
		return feedReset(e.Cause, int(e.Partition)), nil
	case grid.SnapshotEnd:
		if !f.snapshot {
			return nil, nil
		}
		f.snapshot = false
		return feedCursor("snapshot_end", f.watcher.Cursor(), ""), nil
	case grid.Snapshot:
		if line, err = live.AppendSnapshotEntry(nil, e); err == nil {
			line = append([]byte(`{"op":"snapshot",`), line[1:]...)
		}
	case grid.SnapshotElement:
		line, err = live.AppendSnapshotEntry(nil, e)
		line = append([]byte(`{"op":"snapshot_element",`), line[1:]...)
	default:
		line, err = live.AppendEvent(nil, e, f.before)
	}
	return append(line, '\n'), err
}

// wait returns when there is room for a line.
func (f *feed) wait(ctx context.Context, size int) error {
	for {
		f.mu.Lock()
		fits := len(f.mu.lines) == 0 || len(f.mu.lines)+size <= f.limits.QueueBytes
		f.mu.full = !fits
		f.mu.Unlock()
		if fits {
			return nil
		}
		select {
		case <-f.room:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// add queues the line of an event and reports whether there may be more. The watcher
// settles the event under the same lock, so that the cursor which next finds is
// exactly behind the lines that it takes.
func (f *feed) add(e *grid.Event, line []byte) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.lines = append(f.mu.lines, line...)
	if f.mu.whole = !e.More; f.mu.whole {
		f.watcher.Settle(e)
	}
	if e.Kind == grid.Mark {
		return true
	}
	f.mu.cursorSent = f.mu.cursorSent || e.Kind == grid.SnapshotEnd && len(line) > 0
	f.mu.saw(e.Kind, time.Now())
	f.mu.over = f.mu.whole && f.mu.enough()
	notify(f.more)
	return !f.mu.over
}

// next takes what is to be written now: the lines that wait, and a cursor behind them
// if it is time for one. It returns when to come again though nothing is added, and
// whether this was the end. spare is memory that it may use, such as that of the
// lines taken before.
func (f *feed) next(spare []byte, now time.Time, leaving bool) (lines []byte, again time.Time, end bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.mu.lines) == 0 {
		f.mu.lines, spare = nil, nil // an idle client holds no memory
	}
	lines, f.mu.lines = f.mu.lines, spare[:0]
	notify(f.room)
	if f.mu.full {
		f.mu.last = now // it was the client that kept us waiting
	}
	f.mu.taken = len(lines)
	f.since += len(lines)
	if f.mu.err != nil {
		return lines, again, true, f.mu.err
	}
	if !f.mu.whole {
		return lines, again, false, nil // the rest is about to come
	}
	why, again := f.mu.ends(now)
	if leaving {
		why = "drain"
	}
	if why != "" {
		return append(lines, feedCursor("end", f.watcher.Settled(), why)...), again, true, nil
	}
	pause := f.limits.Mark
	switch {
	case f.mu.complete && !f.mu.cursorSent:
		pause = 0
	case f.since >= f.limits.QueueBytes:
		pause = 0
	case f.since > 0:
		pause = f.limits.CursorEvery
	}
	if due := f.marked.Add(pause); now.Before(due) {
		return lines, sooner(again, due), false, nil
	}
	cursor := f.watcher.Settled()
	if cursor != "" || f.since == 0 {
		lines = append(lines, feedCursor("mark", cursor, "")...)
	}
	f.marked, f.since, f.mu.cursorSent = now, 0, f.mu.cursorSent || cursor != ""
	return lines, sooner(again, now.Add(f.limits.Mark)), false, nil
}

// waiting returns the bytes that the client has not accepted yet.
func (f *feed) waiting() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.mu.lines) + f.mu.taken
}

// notify does a non-blocking send on a signal channel.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// feedReset tells the client to discard its data for one partition, or for all if partition is
// negative.
func feedReset(reason string, partition int) []byte {
	b := fmt.Appendf(nil, `{"op":"reset","reason":%q`, reason)
	if partition >= 0 {
		b = fmt.Appendf(b, `,"partition":%d`, partition)
	}
	return append(b, "}\n"...)
}

// feedCursor is a line that says where the client stands, if that can be said yet.
func feedCursor(op string, cursor grid.Cursor, reason string) []byte {
	return append(mustJSON(struct {
		Op     string      `json:"op"`
		Reason string      `json:"reason,omitempty"`
		Cursor grid.Cursor `json:"cursor,omitempty"`
	}{op, reason, cursor}), '\n')
}

// errorLine ends a stream of lines that cannot go on.
func errorLine(err error) []byte {
	return append(mustJSON(map[string]*Problem{"error": problemOf(err)}), '\n')
}
