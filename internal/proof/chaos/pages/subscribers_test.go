//go:build proof

package pages

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	// memberVariable makes the test binary a member.
	memberVariable = "PAGES_MEMBER"
	// A round is one command. It changes one order that all subscribers see, or ordersPerRound that one sees each.
	rounds, ordersPerRound = 40, 50
	// Subscribers connect by several dialers. On a busy machine one may miss the deadline for hello, and tries again.
	dialers, attempts = 8, 5
)

var subscribers = flag.Int("subscribers", 0, "the number of subscribers to measure, at most 10,000")

type timedOrder struct {
	ID     string `grid:"id,key"`
	Buyer  string `grid:"buyer"`
	Sent   int64  `grid:"sent"`
	Margin int    `grid:"margin"`
}

func TestMain(m *testing.M) {
	if os.Getenv(memberVariable) == "" {
		os.Exit(m.Run())
	}
	flag.CommandLine = flag.NewFlagSet("member", flag.ExitOnError) // without those of the tests
	u := processingunit.New("shop")
	u.HTTP("GET /live/", processingunit.Live(u, processingunit.Space[timedOrder](u, "orders"), func(r *http.Request) (processingunit.Selection, error) {
		return processingunit.Selection{Where: grid.Where("buyer = ?", r.Header.Get("Cookie")), Fields: []string{"id", "buyer", "sent"}}, nil
	}))
	u.HTTP("GET /memory", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		runtime.GC() // pools are emptied by the second collection
		debug.FreeOSMemory()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		fmt.Fprint(w, m.HeapAlloc+m.StackInuse)
	}))
	member.Main(u)
}

// cost is what subscribers take.
type cost struct {
	bytes    float64 // of live heap and stacks, for each
	p50, p99 time.Duration
}

// Subscribers of a live route are measured beside those of the HTTP port, each in a new member: with a filter of
// their own, and with one for all. Every change must arrive once.
func TestSubscribers(t *testing.T) {
	if *subscribers == 0 {
		t.Skip("it takes -subscribers")
	}
	for _, filters := range []string{"own", "shared"} {
		var port, route cost
		t.Run(filters+"/port", func(t *testing.T) { port = measure(t, false, filters == "shared") })
		t.Run(filters+"/route", func(t *testing.T) { route = measure(t, true, filters == "shared") })
		if port != (cost{}) && route != (cost{}) { // both have run to their end
			t.Logf("%d subscribers, %s filters, route and port: %.0f and %.0f bytes each (%.2f times); p50 %v and %v; p99 %v and %v (%.2f times)",
				*subscribers, filters, route.bytes, port.bytes, route.bytes/port.bytes, route.p50, port.p50, route.p99, port.p99, float64(route.p99)/float64(port.p99))
		}
	}
}

func measure(t *testing.T, atRoute, shared bool) cost {
	ctx, free := t.Context(), must(ports.Free(t.Context(), 4))
	app, port, peer := free[0], free[1], free[2]
	start(t, "member", []string{memberVariable + "=1"}, must(os.Executable()), "--app", app, "--http", port, "--listen", peer, "--gossip", free[3], "--resp", "-")
	awaitReady(t, app)
	g := must(grid.Dial(ctx, peer))
	defer g.Close()
	orders := must(grid.OpenSpace[timedOrder](ctx, g, "orders"))
	memory := func() float64 {
		text, _ := get(app, "/memory")
		return must(strconv.ParseFloat(text, 64))
	}
	buyerOf := func(i int) string {
		if shared {
			return "all"
		}
		return fmt.Sprint("buyer", i%*subscribers)
	}

	var mu sync.Mutex // guards delays and sockets
	var delays []time.Duration
	var sockets []*websocket.Conn
	var readers sync.WaitGroup
	defer func() {
		for _, ws := range sockets {
			ws.Close()
		}
		readers.Wait()
	}()
	subscribe := func(buyer string) error {
		url, filter := "ws://"+port+"/v1/ws", fmt.Sprintf(`,"where":"buyer = ?","args":[%q]`, buyer)
		if atRoute {
			url, filter = "ws://"+app+"/live/v1/ws", ""
		}
		dialer := websocket.Dialer{Subprotocols: []string{"grid.v1"}, HandshakeTimeout: patience, WriteBufferSize: 256}
		ws, _, err := dialer.Dial(url, http.Header{"Cookie": {buyer}})
		if err != nil {
			return err
		}
		mu.Lock()
		sockets = append(sockets, ws)
		mu.Unlock()
		ws.WriteMessage(websocket.TextMessage, []byte(`{"t":"hello"}`))
		ws.WriteMessage(websocket.TextMessage, []byte(`{"t":"watch","id":1,"space":"orders","credit":10000`+filter+`}`))
		for b := []byte(nil); !bytes.Contains(b, []byte("snapshot_end")); {
			if _, b, err = ws.ReadMessage(); err != nil {
				ws.Close()
				return err
			}
		}
		readers.Go(func() {
			for _, b, err := ws.ReadMessage(); err == nil; _, b, err = ws.ReadMessage() {
				now := time.Now()
				for _, rest := range bytes.Split(b, []byte(`"sent":`))[1:] {
					sent := must(strconv.ParseInt(string(rest[:bytes.IndexAny(rest, ",}")]), 10, 64))
					mu.Lock()
					delays = append(delays, now.Sub(time.UnixMicro(sent)))
					mu.Unlock()
				}
			}
		})
		return nil
	}

	before := memory()
	var next atomic.Int64
	var dialing sync.WaitGroup
	for range dialers {
		dialing.Go(func() {
			for i := int(next.Add(1)); i <= *subscribers && !t.Failed(); i = int(next.Add(1)) {
				err := subscribe(buyerOf(i))
				for try := 1; err != nil && try < attempts; try++ {
					time.Sleep(time.Second)
					err = subscribe(buyerOf(i))
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	if dialing.Wait(); t.Failed() {
		t.FailNow()
	}
	time.Sleep(6 * time.Second) // equal subscriptions share a watch from their next cursor on

	changes, deliveries := ordersPerRound, ordersPerRound
	if shared {
		changes, deliveries = 1, *subscribers
	}
	arrived := func() int {
		mu.Lock()
		defer mu.Unlock()
		return len(delays)
	}
	for round := range rounds {
		ctx, cancel := context.WithTimeout(ctx, patience)
		must(0, g.Transact(ctx, func(tx *grid.Tx) error {
			for i := range changes {
				must(0, orders.In(tx).Write(timedOrder{fmt.Sprintf("{%d}%d", round, i), buyerOf(round*changes + i), time.Now().UnixMicro(), 42}))
			}
			return nil
		}))
		cancel()
		await(t, "the round has arrived", func() bool { return arrived() >= (round+1)*deliveries })
		time.Sleep(200 * time.Millisecond)
	}
	time.Sleep(time.Second)
	each := (memory() - before) / float64(*subscribers)
	mu.Lock()
	defer mu.Unlock()
	if slices.Sort(delays); len(delays) != rounds*deliveries {
		t.Errorf("%d deliveries, want %d", len(delays), rounds*deliveries)
	}
	return cost{each, delays[len(delays)/2].Round(time.Millisecond), delays[len(delays)*99/100].Round(time.Millisecond)}
}
