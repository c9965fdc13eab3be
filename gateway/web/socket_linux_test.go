package web

import (
	"errors"
	"math"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/live"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// A subscriber among many has no goroutine and at most 4 KiB while nothing happens, also after it
// has answered a ping. It is served as before, and nothing stays of it when it has gone.
func TestWhatAnIdleSubscriberTakes(t *testing.T) {
	if !memorytest.Alone(t) {
		return
	}
	const subscribers, mostBytes = 800, 4 << 10
	g, err := grid.Open(t.Context(), grid.Config{Name: "m1"}) // a cursor grows with the partitions
	accesstest.Must(t, err)
	t.Cleanup(func() { accesstest.Must(t, g.Close()) })
	h := newBroadcastFixture(t, g, SocketLimits{CursorEvery: time.Millisecond})
	h.write(1000)
	var all []bare
	enter := func(n, mostGoroutines int) (goroutines int, heap int64) {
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
		h.until("all rest without a goroutine", func() bool {
			goroutines = runtime.NumGoroutine()
			time.Sleep(5 * parkAfter)
			return runtime.NumGoroutine() == goroutines && goroutines <= mostGoroutines
		})
		memorytest.EmptyPools()
		return goroutines, memorytest.Least(0, memorytest.LiveHeap)
	}
	few, little := enter(2*minBroadcastSubscribers, math.MaxInt)
	_, much := enter(subscribers, few+subscribers/10)
	each := (much - little) / subscribers
	if t.Logf("%d bytes of heap each", each); each > mostBytes {
		t.Errorf("%d subscribers take %d bytes each", subscribers, each)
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
