package live_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"github.com/spacegrid/spacegrid/gateway/console/js"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/processingunit"
)

type order struct {
	ID     string `grid:"id,key"`
	Buyer  string `grid:"buyer"`
	Step   int    `grid:"step"`
	Margin int    `grid:"margin"`
	Hidden bool   `grid:"hidden,omitempty,orzero"`
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func expect(t *testing.T, what string, got any, want string) {
	t.Helper()
	if text := fmt.Sprint(got); text != want {
		t.Errorf("%s: %s, want %s", what, text, want)
	}
}

// login takes the name in the header Cookie for the buyer. Some names stand for other outcomes.
func login(r *http.Request) (processingunit.Selection, error) {
	buyer := r.Header.Get("Cookie")
	s := processingunit.Selection{Where: grid.Where("buyer = ? and hidden = false", buyer), Fields: []string{"step"}}
	switch buyer {
	case "":
		return s, fmt.Errorf("a detail: %w", processingunit.Refusal("signed-out"))
	case "failing":
		return s, errors.New("the database is down")
	case "fieldless":
		s.Fields = nil
	case "misspelt":
		s.Fields = []string{"stpe"}
	case "unparsable":
		s.Where = grid.Where("buyer = = 1")
	case "brief":
		s.Until = time.Now().Add(time.Minute)
	case "late":
		s.Until = time.Now()
	}
	return s, nil
}

// instance is a unit with a live route behind an http.Server. Its connections are pipes, so it runs in virtual time.
type instance struct {
	*processingunit.Unit
	t      *testing.T
	log    bytes.Buffer
	conns  chan net.Conn
	closed chan struct{}
	open   []net.Conn
}

func deploy(t *testing.T, g *grid.Grid, streams int) *instance {
	in := &instance{t: t, conns: make(chan net.Conn), closed: make(chan struct{})}
	in.Unit = processingunit.NewWith("shop", processingunit.Config{Streams: streams, Logger: slog.New(slog.NewTextHandler(&in.log, nil))})
	in.HTTP("GET /live/", processingunit.Live(in.Unit, processingunit.Space[order](in.Unit, "orders"), login, "https://friend.example"))
	must(0, in.DeployWorkers(t.Context(), g))
	server := &http.Server{Handler: in.Unit}
	go server.Serve(in)
	t.Cleanup(func() {
		in.cut()
		server.Close()
	})
	return in
}

func (in *instance) Addr() net.Addr { return &net.TCPAddr{} }
func (in *instance) Close() error   { close(in.closed); return nil }

func (in *instance) Accept() (net.Conn, error) {
	select {
	case nc := <-in.conns:
		return nc, nil
	case <-in.closed:
		return nil, net.ErrClosed
	}
}

// cut breaks all connections, as the end of the process would.
func (in *instance) cut() {
	for _, nc := range in.open {
		nc.Close()
	}
}

// tab is one connection of a page.
type tab struct {
	ws     *websocket.Conn
	status int // of the handshake

	mu     sync.Mutex
	frames []string // the last one says why the connection has ended
}

func (in *instance) dial(buyer string, origin ...string) *tab {
	dialer := websocket.Dialer{Subprotocols: []string{"grid.v1"}, NetDialContext: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		in.conns <- server
		in.open = append(in.open, server)
		return client, nil
	}}
	ws, response, err := dialer.Dial("ws://shop.example/live/v1/ws", http.Header{"Cookie": {buyer}, "Origin": origin})
	x := &tab{ws: ws, status: response.StatusCode}
	if err != nil {
		return x
	}
	go func() {
		defer ws.Close()
		for err == nil {
			var b []byte
			if _, b, err = ws.ReadMessage(); err != nil {
				b = fmt.Appendf(nil, `{"t":"closed","reason":%q}`, err)
			}
			x.mu.Lock()
			x.frames = append(x.frames, string(b))
			x.mu.Unlock()
		}
	}()
	return x
}

func (in *instance) watch(buyer, from string) *tab {
	return in.dial(buyer).send(`{"t":"hello"}`, fmt.Sprintf(`{"t":"watch","id":1,"space":"orders","credit":10000,"from":%q}`, from))
}

func (x *tab) send(messages ...string) *tab {
	for _, m := range messages {
		x.ws.WriteMessage(websocket.TextMessage, []byte(m))
	}
	return x
}

// frame is a message of the server. Its events keep all their fields, so that none can go unnoticed.
type frame struct {
	T       string           `json:"t"`
	Cursor  string           `json:"cursor"`
	Name    string           `json:"name"`
	Reason  string           `json:"reason"`
	Member  string           `json:"member"`
	Entries []map[string]any `json:"entries"`
	Events  []map[string]any `json:"events"`
}

// take returns what has arrived after a moment.
func (x *tab) take() (frames []frame) {
	time.Sleep(100 * time.Millisecond)
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, text := range x.frames {
		var f frame
		must(0, json.Unmarshal([]byte(text), &f))
		frames = append(frames, f)
	}
	x.frames = nil
	return frames
}

// story is take as text, without positions and marks. It also returns the last cursor.
func (x *tab) story() (text, cursor string) {
	var parts []string
	for _, f := range x.take() {
		if f.Cursor != "" {
			cursor = f.Cursor
		}
		for _, e := range append(f.Entries, f.Events...) {
			delete(e, "partition")
			delete(e, "seq")
			parts = append(parts, strings.ReplaceAll(string(must(json.Marshal(e))), `"`, ""))
		}
		if !slices.Contains([]string{"mark", "events", "snapshot", "watching", "welcome"}, f.T) || f.Member != "" {
			parts = append(parts, strings.TrimSpace(f.T+" "+f.Name+f.Reason+f.Member))
		}
	}
	return strings.Join(parts, " "), cursor
}

func (x *tab) text() string {
	text, _ := x.story()
	return text
}

// A page learns only of the chosen fields of the chosen entries, with its own watch or a shared one.
func TestAPageSeesOnlyItsSelection(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		in, orders := deploy(t, g, 0), must(grid.OpenSpace[order](ctx, g, "orders"))
		write := func(all ...order) func() {
			return func() {
				must(0, g.Transact(ctx, func(tx *grid.Tx) error {
					for _, o := range all {
						must(0, orders.In(tx).Write(o))
					}
					return nil
				}))
			}
		}
		write(order{ID: "{x}a", Buyer: "ann", Margin: 7}, order{ID: "{x}b", Buyer: "bob"}, order{ID: "h", Buyer: "ann", Hidden: true})()
		var anns, others []*tab
		for range 5 {
			anns, others = append(anns, in.watch("ann", "")), append(others, in.watch("eve", ""))
		}
		check := func(what, ofAnn, ofOthers string) {
			t.Helper()
			for i := range anns {
				expect(t, what, anns[i].text(), ofAnn)
				expect(t, what+", for others", others[i].text(), ofOthers)
			}
		}
		check("the snapshot", "{key:{x}a,value:{step:0}} snapshot_end", "snapshot_end")
		for _, step := range []struct {
			what string
			do   func()
			want string
		}{
			{"a change", write(order{ID: "{x}a", Buyer: "ann", Step: 1}), "{key:{x}a,op:updated,value:{step:1}}"},
			{"another field", write(order{ID: "{x}a", Buyer: "ann", Step: 1, Margin: 9}), ""},
			{"another buyer's change", write(order{ID: "{x}b", Buyer: "bob", Step: 1}), ""},
			{"entering the filter", write(order{ID: "{x}b", Buyer: "ann", Step: 2}), "{key:{x}b,op:written,value:{step:2}}"},
			{
				"two changes at once", write(order{ID: "{x}a", Buyer: "ann", Step: 3}, order{ID: "{x}b", Buyer: "ann", Step: 3}),
				"{key:{x}a,more:true,op:updated,value:{step:3}} {key:{x}b,op:updated,value:{step:3}}",
			},
			{
				"two, of which the last is invisible", write(order{ID: "{x}a", Buyer: "ann", Step: 4}, order{ID: "{x}b", Buyer: "ann", Step: 3, Margin: 1}),
				"{key:{x}a,op:updated,value:{step:4}}",
			},
			{"leaving the filter", write(order{ID: "{x}b", Buyer: "bob", Step: 5}), "{key:{x}b,op:removed}"},
			{"another buyer's deletion", func() { must(orders.Delete(ctx, "{x}b")) }, ""},
			{"a deletion", func() { must(orders.Take(ctx, "{x}a")) }, "{key:{x}a,op:removed}"},
		} {
			step.do()
			check(step.what, step.want, "")
		}

		// Nor do cursors tell when others write.
		time.Sleep(10 * time.Second)
		lone := in.watch("lone", "")
		time.Sleep(10 * time.Second)
		lone.take()
		others[0].take()
		for i := range 20 {
			write(order{ID: "b", Buyer: "bob", Step: i})()
			time.Sleep(500 * time.Millisecond)
		}
		if marks := max(len(lone.take()), len(others[0].take())); marks > 3 {
			t.Errorf("%d marks in ten seconds", marks)
		}
	})
}

// Whatever a page sends, it cannot write, filter, or learn of other spaces.
func TestAPageCannotAskForMore(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		in := deploy(t, c.Member(0), 0)
		must(must(grid.OpenSpace[order](t.Context(), c.Member(0), "orders")).Write(t.Context(), order{ID: "a", Buyer: "ann"}))
		refused := []string{`{"t":"publish","id":1,"channel":"c","payload":"x"}`, `{"t":"publish","id":1}`, `{"t":"subscribe","id":1}`}
		for _, field := range []string{
			`"where":"margin > 3"`, `"WHERE":"margin > 3"`, `"template":{"margin":3}`, `"before":true`, `"claims":true`, `"elements":true`, `"consistent":true`,
		} {
			refused = append(refused, `{"t":"watch","id":1,"space":"orders","credit":9,`+field+`}`)
		}
		for _, message := range refused {
			if got := in.dial("ann").send(`{"t":"hello"}`, message).text(); !strings.HasPrefix(got, "closed websocket: close 4400") {
				t.Errorf("%s: %s", message, got)
			}
		}
		for _, name := range []string{"default", "missing"} {
			expect(t, name, in.dial("ann").send(`{"t":"hello"}`, `{"t":"watch","id":1,"space":"`+name+`"}`).text(), "error SPACE_NOT_FOUND")
		}
		x := in.watch("ann", "")
		x.take()
		expect(t, "a second watch", x.send(`{"t":"unwatch","id":1}`, `{"t":"watch","id":2,"space":"orders"}`).text(), "error TOO_MANY_SUBSCRIPTIONS")
	})
}

// A cursor works in every process, but only if it was given for the same selection. It is not one of the grid.
func TestCursorsOfPagesAreSealed(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		member, worker, orders := deploy(t, g, 0), deploy(t, c.Dial(), 0), must(grid.OpenSpace[order](ctx, g, "orders"))
		plain := must(g.Watch(ctx, "orders", grid.WatchOptions{}))
		for range plain.Events(ctx) {
			break
		}
		_, ofAnn := member.watch("ann", "").story()
		_, ofBob := member.watch("bob", "").story()
		must(orders.Write(ctx, order{ID: "a", Buyer: "ann"}))
		must(orders.Delete(ctx, "a"))
		expect(t, "her own cursor", worker.watch("ann", ofAnn).text(), "{key:a,op:written,value:{step:0}} {key:a,op:removed}")
		if plain.Cursor() == "" {
			t.Fatal("the grid has given no cursor")
		}
		for what, cursor := range map[string]string{"another's": ofBob, "the grid's": string(plain.Cursor()), "a damaged": ofAnn[4:], "a short": "AA"} {
			expect(t, what+" cursor", worker.watch("ann", cursor).text(), "reset changed snapshot_end")
		}
		if _, err := g.Watch(ctx, "orders", grid.WatchOptions{From: grid.Cursor(ofAnn)}); !errors.Is(err, grid.ErrInvalid) {
			t.Errorf("the grid reads the cursor of a page: %v", err)
		}
	})
}

// The origin, the login and the limit decide who connects, and for how long. A failure lets nobody in.
func TestWhoMayConnect(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		in := deploy(t, c.Member(0), 4)
		module := httptest.NewRecorder()
		if in.ServeHTTP(module, httptest.NewRequest(http.MethodGet, "/live/spacegrid.js", http.NoBody)); module.Body.String() != js.Module() {
			t.Errorf("the module: %d", module.Code)
		}
		for _, origin := range []string{"https://other.example", "https://shop.example:8443", "null"} {
			expect(t, origin, in.dial("ann", origin).status, "403")
		}
		for buyer, logged := range map[string]string{"failing": "database is down", "fieldless": "names no fields", "misspelt": "stpe", "unparsable": "login of a live page"} {
			in.log.Reset()
			if status := in.dial(buyer).status; status != http.StatusServiceUnavailable || !strings.Contains(in.log.String(), logged) {
				t.Errorf("%s: status %d, and the log has %q", buyer, status, &in.log)
			}
			time.Sleep(10 * time.Second)
		}
		expect(t, "a refusal", in.watch("", "").text(), "closed websocket: close 4401: signed-out")
		expect(t, "a login that has ended", in.watch("late", "").text(), "closed websocket: close 4401: expired")
		time.Sleep(2 * time.Second)

		brief, usual := in.watch("brief", ""), in.watch("ann", "")
		expect(t, "origins that may", fmt.Sprint(in.dial("ann", "https://shop.example").status, in.dial("ann", "https://friend.example").status), "101 101")
		expect(t, "beyond the limit", in.dial("ann").status, "503")
		const renew = "closed websocket: close 4504: the login has to be renewed"
		time.Sleep(59 * time.Second)
		expect(t, "before the end of a login", brief.text(), "snapshot_end")
		time.Sleep(time.Second)
		expect(t, "at its end", fmt.Sprint(brief.text(), ", ", usual.text()), renew+", snapshot_end")
		time.Sleep(14 * time.Minute)
		expect(t, "after 15 minutes", usual.text(), renew)
	})
}

// A space whose removals cannot be filtered fails the deployment. If one takes the place of a route's space later,
// a page still gets no key of others.
func TestSpacesWithoutFieldsRevealNoKeys(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		in := deploy(t, g, 0)
		must(0, g.DropSpace(ctx, "orders"))
		def := must(g.CreateSpace(ctx, space.Definition{Name: "orders", Shape: space.ShapeAny}))
		x := in.watch("ann", "")
		x.take()
		for _, op := range []space.Op{{Code: space.OpWrite, Value: []byte("1")}, {Code: space.OpWrite, Value: []byte("2")}, {Code: space.OpTake}} {
			b := g.NewBatch()
			op.Space, op.Key = def.ID, []byte("of bob")
			b.Do(op)
			must(0, g.Run(ctx, b))
		}
		expect(t, "what the page gets", x.text(), "")

		u := processingunit.New("other")
		processingunit.Live(u, processingunit.Space[order](u, "orders"), login)
		if err := u.Deploy(ctx, g); err == nil {
			t.Error("the unit is deployed")
		}
	})
}

// buyer follows its orders over several connections, by the rules of spacegrid.js.
type buyer struct {
	name, cursor string
	tab          *tab
	seqs         map[any]float64  // the last change of each partition
	steps        map[string][]int // by order
}

func (b *buyer) read(t *testing.T) (last frame) {
	for _, last = range b.tab.take() {
		if last.T == "reset" || last.T == "error" || last.T == "snapshot" {
			t.Errorf("%s gets %+v", b.name, last)
		}
		for _, e := range last.Events {
			if key, seq := e["key"].(string), e["seq"].(float64); seq > b.seqs[e["partition"]] {
				b.seqs[e["partition"]], b.steps[key] = seq, append(b.steps[key], int(e["value"].(map[string]any)["step"].(float64)))
			}
		}
		if last.Cursor != "" {
			b.cursor = last.Cursor
		}
	}
	return last
}

// Two buyers each get every change of their own orders once, while instances are replaced and killed.
func TestPagesResumeOverUpdatesAndKills(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, at := t.Context(), deploy(t, c.Dial(), 0)
		orders := must(grid.OpenSpace[order](ctx, c.Dial(), "orders"))
		var buyers []*buyer
		for _, name := range []string{"ann", "bob"} {
			b := &buyer{name: name, tab: at.watch(name, ""), seqs: map[any]float64{}, steps: map[string][]int{}}
			b.read(t)
			buyers = append(buyers, b)
		}
		var steps []int
		write := func() {
			for range 5 {
				for i := range 6 {
					name := buyers[i%2].name
					must(orders.Write(ctx, order{ID: fmt.Sprint(name, i/2), Buyer: name, Step: len(steps)}))
				}
				steps = append(steps, len(steps))
				time.Sleep(70 * time.Millisecond)
			}
		}
		move := func(to *instance, reason string) {
			write()
			for _, b := range buyers {
				if last := b.read(t); !strings.Contains(last.Reason, reason) {
					t.Errorf("the connection of %s ends with %+v", b.name, last)
				}
				b.tab = to.watch(b.name, b.cursor)
			}
			at = to
			write()
		}
		write()
		must(0, at.Grid().Close())
		leader := c.Leader("ann0")
		move(deploy(t, c.Member(leader), 0), "4503")
		at.cut()
		c.Kill(leader)
		move(deploy(t, c.Dial(), 0), "EOF")
		c.Start(leader)
		c.Ready()
		c.Kill(c.Leader("ann0")) // the worker stays, and its watches move
		write()
		time.Sleep(10 * time.Second)
		for _, b := range buyers {
			b.read(t)
			if want := map[string][]int{b.name + "0": steps, b.name + "1": steps, b.name + "2": steps}; !maps.EqualFunc(b.steps, want, slices.Equal) {
				t.Errorf("of %d steps, %s has seen %v", len(steps), b.name, b.steps)
			}
		}
	})
}
