package web

import (
	"context"
	"errors"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// feeds tracks a server's open responses of /v1/changes.
type feeds struct {
	mu   sync.Mutex
	open map[*feed]struct{}
}

func (x *feeds) enter(f *feed, most int) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.open) >= most {
		return false
	}
	x.open[f] = struct{}{}
	return true
}

func (x *feeds) leave(f *feed) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.open, f)
}

// totals returns how many there are, and the bytes that wait for their clients.
func (x *feeds) totals() (clients, bytes int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for f := range x.open {
		bytes += f.waiting()
	}
	return len(x.open), bytes
}

// changes answers with every change that is committed in some spaces, a line each,
// from a cursor on: as a stream without end, or until there are as many as the client
// wants or none came for as long as it waits.
func (s *Server) changes(w http.ResponseWriter, r *http.Request) error {
	req, err := parseFeedRequest(r, s.limits.Wait)
	if err != nil {
		return err
	}
	if s.draining.Load() {
		return problem(codeDraining, "")
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	watcher, void, err := s.watchFrom(ctx, &req)
	if err != nil {
		return err
	}
	out := feedWriter{ResponseWriter: w, rc: http.NewResponseController(w), writeTimeout: s.limits.Feeds.Write}
	// The body is here. From now on reading only finds out that the client has gone.
	// A recorder in a test has no deadlines.
	_ = out.rc.SetReadDeadline(time.Time{})
	w.Header().Set("Content-Type", typeLines)
	w.Header().Set("Cache-Control", "no-store")
	if r.Method == http.MethodHead {
		return nil
	}
	f := newFeed(watcher, s.limits.Feeds, &req, time.Now())
	if void {
		f.mu.lines = feedReset("changed", -1)
	}
	if !s.feeds.enter(f, s.limits.Feeds.Connections) {
		return problem(codeTooMany, "")
	}
	defer s.feeds.leave(f)
	var filling sync.WaitGroup
	filling.Go(func() { f.fill(ctx) })
	defer filling.Wait()
	defer cancel()
	why, err := s.sendFeed(ctx, f, &out)
	s.metrics.feedEnds.WithLabelValues(why).Inc()
	return err
}

// watchFrom begins the watch that a client asks for. void says that its cursor is not
// one of these spaces as they are now: they have been dropped, or created again.
func (s *Server) watchFrom(ctx context.Context, req *feedRequest) (w *grid.Watcher, void bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.limits.RequestTimeout)
	defer cancel()
	o := req.options()
	w, err = s.grid.WatchSpaces(ctx, req.Spaces, o)
	if o.From == "" || !errors.Is(err, grid.ErrInvalid) {
		return w, false, err
	}
	req.Cursor, o.From = "", ""
	w, err = s.grid.WatchSpaces(ctx, req.Spaces, o)
	return w, true, err
}

// Why a feed has ended, in metrics.
const (
	feedEnded  = "ended"  // the client has what it asked for, or the member is about to stop
	feedFailed = "failed" // the watch cannot go on
	feedGone   = "gone"   // the client has left
	feedSlow   = "slow"   // the client did not accept lines in time
)

// sendFeed writes the lines of a feed until its end, and returns why that came.
func (s *Server) sendFeed(ctx context.Context, f *feed, out *feedWriter) (why string, err error) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	leaving := s.leaving.Done()
	var lines []byte
	for {
		var again time.Time
		var end bool
		lines, again, end, err = f.next(lines, time.Now(), leaving == nil)
		switch {
		case err == nil:
		case !out.begun && len(lines) == 0:
			return feedFailed, err
		default:
			lines = append(lines, errorLine(err)...)
		}
		if lost := out.send(lines); lost != "" {
			return lost, errAnswered
		}
		switch {
		case err != nil:
			return feedFailed, errAnswered
		case end:
			return feedEnded, nil
		}
		var due <-chan time.Time
		if !again.IsZero() {
			timer.Reset(time.Until(again))
			due = timer.C
		}
		select {
		case <-f.more:
		case <-due:
		case <-leaving:
			leaving = nil
		case <-ctx.Done():
			return feedGone, errAnswered
		}
	}
}

// feedWriter sends lines to a client that has some time to accept each part.
type feedWriter struct {
	http.ResponseWriter
	rc           *http.ResponseController
	writeTimeout time.Duration
	begun        bool
}

// send returns why the client can have nothing more, or "".
func (w *feedWriter) send(lines []byte) (lost string) {
	if len(lines) == 0 {
		return ""
	}
	w.begun = true
	_ = w.rc.SetWriteDeadline(time.Now().Add(w.writeTimeout))
	_, err := w.Write(lines)
	if err == nil {
		err = w.rc.Flush()
	}
	switch {
	case err == nil, errors.Is(err, http.ErrNotSupported): // that one sends at the end
		return ""
	case errors.Is(err, os.ErrDeadlineExceeded):
		return feedSlow
	}
	return feedGone
}
