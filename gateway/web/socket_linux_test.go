package web

import (
	"errors"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/live"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// A subscriber among many has no goroutine and at most 4 KiB while nothing happens, also after it
// has answered a ping. It is served as before, and nothing stays of it when it has gone.
func TestWhatAnIdleSubscriberTakes(t *testing.T) {
	const subscribers, mostBytes = 800, 4 << 10
	g, err := grid.Open(t.Context(), grid.Config{Name: "m1"}) // a cursor grows with the partitions
	accesstest.Must(t, err)
	t.Cleanup(func() { accesstest.Must(t, g.Close()) })
	h := newBroadcastFixture(t, g, SocketLimits{CursorEvery: time.Millisecond})
	h.write(1000)
	var all []bare
	enter := func(n int) (goroutines int, heap uint64) {
		for range n {
			b, nc := dialBare(t, h.url, nil)
			b.send(text(`{"t":"hello"}`), text(`{"t":"watch","id":1,"space":"default","from":"now","credit":100}`))
			b.await(ws.OpText, "watching")
			file, err := nc.(*net.TCPConn).File() // the client's side counts too, and this is its least
			accesstest.Must(t, errors.Join(err, nc.Close(), file.SetDeadline(time.Now().Add(2*time.Minute))))
			all = append(all, bare{t, file})
		}
		for _, b := range all {
			b.send(masked(ws.OpPong, true, ""))
		}
		h.until("all listen", func() bool {
			for _, b := range all { // wakes the writer, as its next mark would
				b.send(text(`{"t":"credit","id":1,"n":1}`))
			}
			return h.listeners() == len(all)
		})
		h.until("all rest", func() bool {
			goroutines = runtime.NumGoroutine()
			time.Sleep(5 * parkAfter)
			return runtime.NumGoroutine() == goroutines
		})
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // pools are emptied by the second
		runtime.ReadMemStats(&m)
		return goroutines, m.HeapAlloc
	}
	few, little := enter(2 * minBroadcastSubscribers)
	many, much := enter(subscribers)
	each := (int64(much) - int64(little)) / subscribers
	if t.Logf("%d bytes of heap each", each); many-few > subscribers/10 || each > mostBytes {
		t.Errorf("%d subscribers take %d goroutines, and %d bytes each", subscribers, many-few, each)
	}

	key := h.write(1)[0]
	for i, b := range all {
		if b.await(ws.OpText, key); i%2 == 0 {
			b.send(text(`{"t":"unwatch","id":1}`))
		}
		b.Close()
	}
	h.until("nothing stays", func() bool {
		return h.server.sockets.Totals() == live.Totals{}
	})
}

// until waits for something that needs no more than time.
func (h *broadcastFixture) until(what string, is func() bool) {
	h.Helper()
	for end := time.Now().Add(time.Minute); !is(); time.Sleep(parkAfter) {
		if time.Now().After(end) {
			h.Fatalf("still not: %s", what)
		}
	}
}
