package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"

	"github.com/spacegrid/spacegrid/grid"
)

const (
	// fanRound is how many changes are made before everybody has to have them.
	fanRound = 16
	// fanCredit is what a subscriber grants, and grants again when half is used.
	fanCredit = 100_000
)

// fanOut measures how many changes a second reach subscribers over WebSocket, beside a plain
// broadcaster.
func (c CompareConfig) fanOut(ctx context.Context, report *Report) error {
	report.notef("fanout: an operation is one change at one subscriber; the broadcaster runs in the measuring process")
	for _, subscribers := range []int{1000, 9000} { // the broadcaster has both ends, and 20,000 open files are a common limit
		err := c.withMembers(ctx, 1, func(m *members, g *grid.Grid) error { return c.fanOutTo(ctx, report, m, g, subscribers) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (c CompareConfig) fanOutTo(ctx context.Context, report *Report, m *members, g *grid.Grid, subscribers int) error {
	name, w, l := fmt.Sprintf("fanout-%d", subscribers), c.Workload.withDefaults(), c.Load.withDefaults()
	w.Reads, l.Clients, l.Pipeline = 0, subscribers, fanRound
	writer, err := DialGrid(g)(ctx, 0)
	if err != nil {
		return err
	}
	empty, err := footprintAfter(ctx, 0, m.pids())
	if err != nil {
		return err
	}
	ours := side{name, "spacegrid", func(ctx context.Context, turn int) (Result, *float64, error) {
		a, err := subscribe(ctx, m.plans[0].HTTP, subscribers)
		defer a.close()
		if err != nil {
			return Result{}, nil, err
		}
		if f, err := footprintAfter(ctx, 0, m.pids()); err == nil && turn == 0 {
			report.limit(name+"-resident", (f.now-empty.now)/float64(subscribers)/1024, 4, "KiB")
		}
		r, err := a.measure(ctx, w, l, writer)
		return r, nil, err
	}}
	plain := side{name, "writer per connection", func(ctx context.Context, _ int) (Result, *float64, error) {
		b := &broadcaster{}
		server := httptest.NewServer(b)
		defer server.Close()
		a, err := subscribe(ctx, server.Listener.Addr().String(), subscribers)
		defer a.close()
		var r Result
		if err == nil {
			r, err = a.measure(ctx, w, l, b)
		}
		return r, nil, errors.Join(err, b.Close())
	}}
	cells, err := c.plan(m).inTurns(ctx, w, l, ours, plain)
	if err == nil {
		report.compare(cells, 2)
	}
	return err
}

// audience is subscribers who count the changes that they get.
type audience struct {
	conns   []*websocket.Conn
	readers sync.WaitGroup
	missing atomic.Int64 // of this round
	ended   chan error   // the round is complete, or a subscriber has failed
}

// subscribe returns when n subscribers follow the default space. Close them, also after an error.
func subscribe(ctx context.Context, addr string, n int) (*audience, error) {
	a := &audience{ended: make(chan error, n+1)}
	dialer := websocket.Dialer{Subprotocols: []string{"grid.v1"}, HandshakeTimeout: dialTimeout}
	for i := range n {
		conn, _, err := dialer.DialContext(ctx, "ws://"+addr+"/v1/ws", nil) //nolint:bodyclose // the connection is the body
		if err == nil {
			a.conns = append(a.conns, conn)
			err = greet(conn)
		}
		if err != nil {
			return a, fmt.Errorf("bench: subscriber %d of %d: %w", i+1, n, err)
		}
		a.readers.Go(func() { a.ended <- a.read(conn) })
	}
	return a, nil
}

// greet asks for changes, and returns when they will come.
func greet(conn *websocket.Conn) error {
	err := errors.Join(conn.SetReadDeadline(time.Now().Add(dialTimeout)), conn.WriteJSON(map[string]any{"t": "hello"}),
		conn.WriteJSON(map[string]any{"t": "watch", "id": 1, "space": grid.DefaultSpace, "from": "now", "credit": fanCredit}))
	for message := []byte(nil); err == nil && !bytes.Contains(message, []byte(`"watching"`)); {
		if _, message, err = conn.ReadMessage(); bytes.Contains(message, []byte(`"error"`)) {
			err = errors.New(string(message))
		}
	}
	return errors.Join(err, conn.SetReadDeadline(time.Time{}))
}

func (a *audience) read(conn *websocket.Conn) error {
	var message bytes.Buffer
	for used := 0; ; message.Reset() {
		_, r, err := conn.NextReader()
		if err == nil {
			_, err = message.ReadFrom(r)
		}
		n := bytes.Count(message.Bytes(), []byte(`"seq":`))
		if used += n; err == nil && used >= fanCredit/2 {
			used, err = 0, conn.WriteJSON(map[string]any{"t": "credit", "id": 1, "n": used})
		}
		if err != nil {
			return err
		}
		if n > 0 && a.missing.Add(int64(-n)) == 0 {
			a.ended <- nil
		}
	}
}

// measure makes changes round by round. Latency is until the last subscriber has a round.
func (a *audience) measure(ctx context.Context, w Workload, l Load, writer Client) (r Result, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, l.Warmup+l.Duration+dialTimeout, errGrace)
	defer cancel()
	src, times, each := newSource(w, l.Seed, 0, fanRound, newPool(w, l.Seed)), newRecorder(), int64(fanRound*len(a.conns))
	for begun := time.Now(); r.Seconds < l.Duration.Seconds(); {
		start := time.Now()
		a.missing.Add(each)
		if out, err := writer.Do(ctx, src.fill(0, fanRound)); err != nil || out.Failed > 0 {
			return r, errors.Join(err, out.Err)
		}
		select {
		case err = <-a.ended:
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		if err != nil {
			return r, fmt.Errorf("%d changes have not arrived: %w", a.missing.Load(), err)
		}
		if took := time.Since(start); start.Sub(begun) >= l.Warmup {
			r.Ops, r.Seconds = r.Ops+each, r.Seconds+took.Seconds()
			times.record(0, took, 1)
		}
	}
	r.PerSecond, r.Latency = float64(r.Ops)/r.Seconds, times.latency()
	return r, nil
}

func (a *audience) close() {
	for _, conn := range a.conns {
		conn.Close()
	}
	a.readers.Wait()
}
