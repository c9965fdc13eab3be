package web

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// What the tests know of package live.
const (
	subprotocol             = "grid.v1"
	closeLogin              = 4401
	minBroadcastSubscribers = 4
	parkAfter               = 20 * time.Millisecond
)

// broadcastFixture is a server with subscribers, and the entries written for them.
type broadcastFixture struct {
	*testing.T
	g      *grid.Grid
	server *Server
	url    string
	other  space.ID // an unwatched space
	rounds int
}

func newBroadcastFixture(t *testing.T, g *grid.Grid, limits SocketLimits) *broadcastFixture {
	server, err := New(Config{Grid: g, Self: g.Node().Name(), Logger: slog.New(slog.DiscardHandler), Limits: Limits{Sockets: limits}})
	accesstest.Must(t, err)
	front := httptest.NewServer(server)
	t.Cleanup(func() {
		accesstest.Must(t, server.Close())
		front.Close()
	})
	other, err := g.CreateSpace(t.Context(), space.Definition{Name: "other"})
	accesstest.Must(t, err)
	return &broadcastFixture{T: t, g: g, server: server, url: "ws" + front.URL[4:] + "/v1/ws", other: other.ID}
}

func openGrid(t *testing.T) *grid.Grid {
	g, err := grid.Open(t.Context(), grid.Config{Name: "m1", Partitions: 4})
	accesstest.Must(t, err)
	t.Cleanup(func() { accesstest.Must(t, g.Close()) })
	return g
}

// write writes new entries, several to a command, and returns their keys.
func (h *broadcastFixture) write(n int) (keys []string) {
	def, err := h.g.Describe(h.Context(), grid.DefaultSpace)
	accesstest.Must(h, err)
	h.rounds++
	b := h.g.NewBatch()
	for i := range n {
		key := fmt.Sprintf("%s:%d.%d", []string{"mine", "theirs"}[i%2], h.rounds, i)
		value, err := grid.Marshal(map[string]int{"n": i % 2})
		accesstest.Must(h, err)
		b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: []byte(key), Kind: space.KindFields, Value: value})
		keys = append(keys, key)
	}
	b.Do(space.Op{Code: space.OpWrite, Space: h.other, Key: []byte(keys[0]), Value: []byte("x")})
	accesstest.Must(h, h.g.Run(h.Context(), b))
	return keys
}

// listeners counts the subscriptions that listen to a broadcast.
func (h *broadcastFixture) listeners() int { return h.server.sockets.Totals().Listeners }

// writeUntil writes entries, and lets the subscribers read them all, until the given number of
// subscriptions listen to a broadcast.
func (h *broadcastFixture) writeUntil(listeners int, guests ...*testSubscriber) (keys []string) {
	for end := time.Now().Add(time.Minute); h.listeners() != listeners; {
		if time.Now().After(end) {
			h.Fatalf("%d subscriptions listen, want %d", h.listeners(), listeners)
		}
		some := h.write(16)
		keys = append(keys, some...)
		for _, x := range guests {
			x.await(some)
		}
	}
	return keys
}

// testSubscriber records each key that it receives; a key may arrive only once.
type testSubscriber struct {
	h      *broadcastFixture
	ws     *websocket.Conn
	wants  string // prefix of the keys
	keys   map[string]bool
	seqs   map[int]int // the last change of each partition
	cursor string
	before map[string]bool // keys when that came
}

type subscriberMessage struct {
	T       string            `json:"t"`
	Cursor  string            `json:"cursor"`
	Code    string            `json:"code"`
	Entries []subscriberEvent `json:"entries"`
	Events  []subscriberEvent `json:"events"`
}

type subscriberEvent struct {
	Key       string `json:"key"`
	Partition int    `json:"partition"`
	Seq       int    `json:"seq"`
}

func (h *broadcastFixture) enter(token, watch string) *testSubscriber {
	ws, resp, err := (&websocket.Dialer{Subprotocols: []string{subprotocol}}).DialContext(h.Context(), h.url, nil)
	accesstest.Must(h, err)
	resp.Body.Close()
	h.Cleanup(func() { ws.Close() })
	x := &testSubscriber{h: h, ws: ws, keys: map[string]bool{}, seqs: map[int]int{}}
	x.sendf(`{"t":"hello","token":%q}`, token)
	x.sendf(`{"t":"watch","id":1,"space":"default",%s}`, watch)
	return x
}

func (x *testSubscriber) sendf(format string, args ...any) {
	accesstest.Must(x.h, x.ws.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, format, args...)))
}

func (x *testSubscriber) read() (m subscriberMessage) {
	x.h.Helper()
	accesstest.Must(x.h, x.ws.SetReadDeadline(time.Now().Add(time.Minute)))
	_, b, err := x.ws.ReadMessage()
	accesstest.Must(x.h, err)
	accesstest.Must(x.h, json.Unmarshal(b, &m))
	for _, e := range m.Events {
		if e.Seq <= x.seqs[e.Partition] {
			x.h.Fatalf("%+v comes after change %d", e, x.seqs[e.Partition])
		}
		x.seqs[e.Partition] = e.Seq
	}
	for _, e := range append(m.Entries, m.Events...) {
		if x.keys[e.Key] || !strings.HasPrefix(e.Key, x.wants) {
			x.h.Fatalf("%+v has come before, or is not for this subscriber", e)
		}
		x.keys[e.Key] = true
	}
	if m.Cursor != "" {
		x.cursor, x.before = m.Cursor, maps.Clone(x.keys)
	}
	return m
}

// await reads until all of the keys that are meant for this subscriber have arrived.
func (x *testSubscriber) await(keys []string) {
	x.h.Helper()
	for _, key := range keys {
		for strings.HasPrefix(key, x.wants) && !x.keys[key] {
			if m := x.read(); m.T == "error" || m.T == "reset" {
				x.h.Fatalf("%+v", m)
			}
		}
	}
}

// Subscribers come while changes do, and go on by the cursors that a broadcast has given them.
// Each gets every change once.
func TestBroadcastHasNoGapAndNoRepetition(t *testing.T) {
	h := newBroadcastFixture(t, openGrid(t), SocketLimits{Batch: time.Millisecond, CursorEvery: time.Millisecond})
	draw, all := rand.New(rand.NewPCG(1, 2)), h.write(8)
	var guests []*testSubscriber
	for range 2 * minBroadcastSubscribers {
		guests, all = append(guests, h.enter("", `"credit":100000`)), append(all, h.write(1+draw.IntN(12))...)
	}
	for range 10 {
		all = append(all, h.writeUntil(len(guests), guests...)...)
		gone := guests[0]
		for gone.cursor = ""; gone.cursor == ""; {
			all = append(all, h.write(1+draw.IntN(12))...)
			gone.await(all)
		}
		gone.ws.Close()
		back := h.enter("", fmt.Sprintf(`"from":%q,"credit":100000`, gone.cursor))
		back.keys, guests = gone.before, append(guests[1:], back)
		for range 20 {
			all = append(all, h.write(1+draw.IntN(12))...)
		}
	}
	for _, x := range guests {
		x.await(all)
	}
}

// A listener without credit does not block the others. It is detached, misses nothing, and rejoins.
func TestBroadcastLeavesBehindWhoHasNoRoom(t *testing.T) {
	const credit = 4000
	h := newBroadcastFixture(t, openGrid(t), SocketLimits{QueueEvents: 256, Slow: time.Hour, Batch: time.Millisecond})
	slow := h.enter("", fmt.Sprintf(`"credit":%d`, credit))
	var guests []*testSubscriber
	for range minBroadcastSubscribers {
		guests = append(guests, h.enter("", `"credit":100000`))
	}
	all := h.writeUntil(minBroadcastSubscribers+1, guests...)
	for len(all) < credit+1000 {
		all = append(all, h.write(64)...)
		for _, x := range guests {
			x.await(all[len(all)-64:])
		}
	}
	all = append(all, h.writeUntil(minBroadcastSubscribers, guests...)...)
	slow.sendf(`{"t":"credit","id":1,"n":100000}`)
	slow.await(all)
	h.writeUntil(minBroadcastSubscribers+1, append(guests, slow)...)
}

// Subscriptions share a broadcast only if they have the same filter and user. Revoking a right ends
// the broadcast.
func TestBroadcastsKeepFiltersAndRightsApart(t *testing.T) {
	g, _ := accesstest.Open(t, grid.Config{})
	h := newBroadcastFixture(t, g, SocketLimits{Batch: time.Millisecond})
	ann, bob := accesstest.Add(t, g, "ann", "read:default"), accesstest.Add(t, g, "bob", "read:default:mine:*")
	var guests []*testSubscriber
	for range minBroadcastSubscribers {
		filtered, limited := h.enter(ann, `"where":"n = ?","args":[1],"credit":100000`), h.enter(bob, `"credit":100000`)
		filtered.wants, limited.wants = "theirs", "mine"
		guests = append(guests, h.enter(ann, `"credit":100000`), filtered, limited)
	}
	h.writeUntil(len(guests), guests...)
	keys := h.write(16)
	for _, x := range guests {
		x.await(keys)
	}
	accesstest.Do(t, g, access.Request{Verb: access.AlterUser, Name: "bob", RevokeAll: true})
	keys = h.write(16)
	for _, x := range guests {
		if x.wants != "mine" {
			x.await(keys)
			continue
		}
		m := x.read()
		for m.T == "mark" {
			m = x.read()
		}
		if m.Code != codeDenied.ID {
			t.Errorf("a subscriber who has lost the right gets %+v", m)
		}
	}
}
