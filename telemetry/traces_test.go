package telemetry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"

	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/client"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/processingunit"
)

// callerID is the span from which the tests call.
const callerID = "00f067aa0ba902b7"

const key = secret + "-key"

func traceID(n int) string { return fmt.Sprintf("%032x", n) }

func sampled(n int) string { return "00-" + traceID(n) + "-" + callerID + "-01" }

func unsampled(n int) string { return "00-" + traceID(n) + "-" + callerID + "-00" }

// in returns the context of a caller that is in a trace and has a provider.
func in(ctx context.Context, traceparent string) context.Context {
	return new(tracing.Carrier).With(ctx, tracing.ParseHeaders(traceparent, "vendor=1"), otel.GetTracerProvider())
}

type order struct {
	ID    string `grid:"id,key"`
	Do    string `grid:"do"`
	Count int    `grid:"count"`
}

// Each function of the unit returns the id of the trace that it has run in.
var (
	buy   = processingunit.Method[order, string]{Unit: "shop", Name: "buy"}
	move  = processingunit.Method[order, string]{Unit: "shop", Name: "move"}
	quote = processingunit.Service[order, string]{Unit: "shop", Name: "quote"}
	count = processingunit.Scatter[struct{}, string]{Unit: "shop", Name: "count"}
)

// own records a span as an application would.
func own(ctx context.Context) string {
	_, span := otel.Tracer("shop").Start(ctx, "own")
	span.End()
	return span.SpanContext().TraceID().String()
}

func newShop() *processingunit.Unit {
	u := processingunit.NewWith("shop", processingunit.Config{Runs: 1})
	orders := processingunit.Space[order](u, "orders")
	var disturbed atomic.Bool
	add := func(ctx context.Context, tx *grid.Tx, o order) (string, error) {
		old, err := orders.In(tx).Read(o.ID)
		if err != nil && !errors.Is(err, grid.ErrNotFound) {
			return "", err
		}
		switch o.Count = old.Count + 1; {
		case o.Do == "fail":
			return "", errors.New("no " + o.ID)
		case o.Do == "linger":
			time.Sleep(time.Millisecond)
		case o.Do == "conflict" && !disturbed.Swap(true):
			must(orders.Write(context.Background(), o))
		}
		return own(ctx), orders.In(tx).Write(o)
	}
	buy.Handle(u, add)
	move.HandleAcross(u, add)
	quote.Handle(u, func(ctx context.Context, o order) (string, error) {
		if o.Do == "linger" {
			time.Sleep(time.Second)
		}
		return own(ctx), nil
	})
	count.Handle(u, func(ctx context.Context, _ *grid.Tx, _ struct{}) (string, error) {
		return trace.SpanContextFromContext(ctx).TraceID().String(), nil
	}, func(a, b string) string { return min(a, b) })
	u.HTTP("GET /orders/{id}", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		own(r.Context())
		time.Sleep(time.Second)
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	return u
}

// newPort returns the HTTP port of a member.
func newPort(t *testing.T, g *grid.Grid) *web.Server {
	port := must(web.New(web.Config{Grid: g, Self: g.Node().Name(), Logger: quiet}))
	t.Cleanup(func() { port.Close() })
	return port
}

// send answers a request with headers, which are names and values in turn.
func send(port http.Handler, method, path, body string, headers ...string) string {
	r, w := httptest.NewRequest(method, "http://127.0.0.1"+path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	port.ServeHTTP(w, r)
	return w.Body.String()
}

func post(port http.Handler, method, do string, headers ...string) string {
	return send(port, http.MethodPost, "/v1/units/shop/"+method, fmt.Sprintf(`{"key":%q,"request":{"id":%[1]q,"do":%q}}`, key, do), headers...)
}

func ranIn(t *testing.T, n int, answer string) {
	t.Helper()
	if !strings.Contains(answer, traceID(n)) {
		t.Errorf("the answer in trace %d is %s", n, answer)
	}
}

// awaitWorker blocks until a member has been offered the unit by a worker named w.
func awaitWorker(t *testing.T, member *grid.Grid) {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		loads, _ := member.Host().Dispatcher().Loads(t.Context()) // empty after an error
		if slices.ContainsFunc(loads.Units["shop"].Instances, func(i dispatch.Instance) bool { return i.Name == "w" && i.State == dispatch.Ready }) {
			return
		}
	}
	t.Fatal("the worker has not attached")
}

func deployWorker(t *testing.T, worker, member *grid.Grid) {
	worker.Host().Dispatcher().Identify(dispatch.Identity{Name: "w"})
	accesstest.Must(t, newShop().DeployWorkers(t.Context(), worker))
	awaitWorker(t, member)
}

const portSpan = "POST /v1/units/{unit}/{handler}"

// A call that enters at one member and runs on another is one tree, with the handler's own span in it, in an
// open grid and in a secured one. All runs of a handler share a span. Keys, values and error texts stay out.
func TestCallThroughTwoMembersIsOneTree(t *testing.T) {
	for _, secured := range []bool{false, true} {
		t.Run(fmt.Sprint("secured=", secured), func(t *testing.T) {
			otlp, certs, leader := newCollector(t, "OTEL_SERVICE_NAME=shop"), t.TempDir(), ""
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				c.Deploy(newShop)
				at := c.Leader(key)
				entry, login := c.Member((at+1)%3), ""
				if leader = c.Name(at); secured {
					login = "Bearer " + accesstest.Add(t, entry, "ann", "call:shop")
				}
				port := newPort(t, entry)
				call := func(method, do, traceparent string) string {
					return post(port, method, do, "Authorization", login, "traceparent", traceparent, "tracestate", "vendor=1")
				}
				ranIn(t, 1, call("buy", "", sampled(1)))
				ranIn(t, 2, call("buy", "conflict", sampled(2)))
				call("buy", "fail", sampled(3))
				ranIn(t, 4, call("move", "", sampled(4)))
				ranIn(t, 5, call("buy", "", unsampled(5)))
				ranIn(t, 6, call("move", "", unsampled(6)))
				ranIn(t, 7, must(count.Call(in(t.Context(), sampled(7)), entry, struct{}{})))
				entry.Call(in(t.Context(), sampled(8)), "shop", "\xff", []byte(key), nil)
			}, gridtest.WithConfig(func(c *grid.Config) {
				if c.Logger = quiet; secured {
					accesstest.Must(t, cert.NewAuthority(certs))
					c.Security = &grid.Security{Certs: certs}
				}
			}))
			otlp.flush()
			on := strings.NewReplacer("LEADER", leader, "PORT", portSpan).Replace
			otlp.expect(map[int]string{
				1: on("{PORT 200 {call shop/buy {commit LEADER, handler shop/buy LEADER {own}}}}"),
				2: on("{PORT 200 {call shop/buy {commit LEADER, commit LEADER aborted, handler shop/buy LEADER 2 attempts {own, own}, queue LEADER}}}"),
				3: on("{PORT 422 {call shop/buy handler_error {handler shop/buy LEADER handler_error}}}"),
				4: on("{PORT 200 {call shop/move {commit LEADER, handler shop/move LEADER {own}}}}"),
				5: "",
				6: "",
				8: on("{call shop/? unknown_handler {handler shop/? LEADER unknown_handler}}"),
			})
			if tree := otlp.tree(traceID(7)); !strings.Contains(tree, on("call shop/count {handler shop/count LEADER}")) {
				t.Errorf("the scatter is %s", tree)
			}
			for _, s := range otlp.of(traceID(1)) {
				if s.GetTraceState() != "vendor=1" {
					t.Errorf("%s has the tracestate %q", s.GetName(), s.GetTraceState())
				}
			}
			if got := valueOf(otlp.resource, "service.name") + " " + valueOf(otlp.resource, "service.instance.id"); got != "shop one" {
				t.Errorf("the resource is %s", got)
			}
		})
	}
}

// Calls that share a request and a log entry each stay in their own trace, and name the entry.
func TestBatchedCallsKeepTheirTraces(t *testing.T) {
	const calls, unbatched = 64, 16 // a client batches the calls for a key above that number
	otlp := newCollector(t)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(newShop)
		g := c.Dial()
		must(buy.Call(t.Context(), g, order{ID: key})) // to connect
		var callers sync.WaitGroup
		answered := make(chan struct{}, calls)
		for n := 1; n <= calls; n++ {
			header := sampled(n)
			if n%4 == 0 {
				header = unsampled(n)
			}
			callers.Go(func() {
				ranIn(t, n, must(buy.Call(in(t.Context(), header), g, order{ID: key, Do: "linger"})))
				answered <- struct{}{}
			})
			if n == unbatched { // The second answer comes from the key's queue, which a batch needs.
				<-answered
				<-answered
			}
		}
		callers.Wait()
	})
	otlp.flush()
	sharing := map[string]int{}
	for n := 1; n <= calls; n++ {
		tree := otlp.tree(traceID(n))
		if n%4 == 0 != (tree == "") || n%4 != 0 && (strings.Count(tree, "handler shop/buy") != 1 || n > unbatched && !strings.Contains(tree, "queue")) {
			t.Errorf("trace %d is %s", n, tree)
		}
		for _, s := range otlp.of(traceID(n)) {
			if a := s.GetAttributes(); valueOf(a, "spacegrid.aborted") == "false" {
				sharing[valueOf(a, "spacegrid.raft.group")+" "+valueOf(a, "spacegrid.raft.index")]++
			}
		}
	}
	commits := 0
	for _, n := range sharing {
		commits += n
	}
	if commits != calls*3/4 || len(sharing) < 2 || slices.Max(slices.Collect(maps.Values(sharing))) < 2 {
		t.Errorf("commits by group and index: %v", sharing)
	}
}

// The trace reaches a service or a route in a worker, through any member, and shows the wait for a slot.
func TestTraceReachesAWorker(t *testing.T) {
	otlp := newCollector(t)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		deployWorker(t, c.Dial(), c.Member(0))
		for range 3 { // the client takes the members in turn
			ranIn(t, 9, must(quote.Call(in(ctx, unsampled(9)), g, order{ID: key})))
		}
		for n := 1; n <= 3; n++ {
			ranIn(t, n, must(quote.Call(in(ctx, sampled(n)), g, order{ID: key})))
		}
		twice := func(first int, call func(traceparent string)) {
			time.Sleep(time.Second) // until the worker has offered its slot again
			var earlier sync.WaitGroup
			earlier.Go(func() { call(sampled(first)) })
			time.Sleep(600 * time.Millisecond)
			call(sampled(first + 1))
			earlier.Wait()
		}
		twice(4, func(traceparent string) { must(quote.Call(in(ctx, traceparent), c.Member(0), order{Do: "linger"})) })

		u := newShop()
		accesstest.Must(t, u.Deploy(ctx, c.Member(0)))
		twice(6, func(traceparent string) { send(u, http.MethodGet, "/orders/"+key, "", "traceparent", traceparent) })
	})
	otlp.flush()
	// Any call may wait for a moment, until its member has a current offer.
	withoutWaits := func(n int) string {
		return regexp.MustCompile(`, queue m\d`).ReplaceAllString(otlp.tree(traceID(n)), "")
	}
	for n := 1; n <= 5; n++ {
		if got := withoutWaits(n); got != "{call shop/quote {handler shop/quote w {own}}}" {
			t.Errorf("trace %d is %s", n, got)
		}
	}
	if got := otlp.tree(traceID(5)); !strings.Contains(got, "queue m1") {
		t.Errorf("the call that had to wait is %s", got)
	}
	otlp.expect(map[int]string{9: ""})
	// Which request the worker gets depends on the member that it has attached to.
	const route = "{GET /orders/{id} 503 503 {handler shop/GET /orders/{id} "
	if got := slices.Sorted(slices.Values([]string{withoutWaits(6), withoutWaits(7)})); !slices.Equal(got, []string{route + "m1 {own}}}", route + "w {own}}}"}) {
		t.Errorf("the requests for the route are %q", got)
	}
}

// In a secured grid, the light client, a worker and a WebSocket carry traces, and a trace gives no right.
func TestClientsOfASecuredGrid(t *testing.T) {
	ctx, otlp := t.Context(), newCollector(t)
	m, ca := accesstest.Open(t, grid.Config{Name: "m1", Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0", Logger: quiet})
	accesstest.Must(t, newShop().Deploy(ctx, m))
	admin := accesstest.Add(t, m, "root", "admin")
	worker := must(grid.DialWith(ctx, grid.Login{CAFile: ca, Token: admin}.Dial, m.Node().Addr()))
	defer worker.Close()
	deployWorker(t, worker, m)
	must(buy.Call(ctx, m, order{ID: key})) // so that no later call has to be retried
	for i, rules := range []string{"call:shop", "call:other"} {
		g := must(client.DialWith(ctx, client.Login{CAFile: ca, Token: accesstest.Add(t, m, fmt.Sprint("user", i), rules)}.Dial, m.Node().Addr()))
		client.Method[order, string](buy).Call(in(ctx, sampled(10*i+1)), g, order{ID: key})
		client.Service[order, string](quote).Call(in(ctx, sampled(10*i+2)), g, order{ID: key})
		// A caller without a provider passes its context on.
		bare := trace.ContextWithSpanContext(ctx, tracing.ParseHeaders(sampled(10*i+3), ""))
		client.Method[order, string](buy).Call(bare, g, order{ID: key})
		g.Close()
	}

	server := httptest.NewServer(newPort(t, m))
	defer server.Close()
	dialer := websocket.Dialer{Subprotocols: []string{"grid.v1"}}
	socket, _, err := dialer.Dial("ws"+strings.TrimPrefix(server.URL, "http")+"/v1/ws", nil)
	accesstest.Must(t, err)
	defer socket.Close()
	for _, x := range [][2]string{
		{`{"t":"hello","token":"` + admin + `"}`, "welcome"},
		{`{"t":"publish","id":1,"channel":"secret","payload":"secret","traceparent":"` + sampled(4) + `"}`, "published"},
		{`{"t":"publish","id":1,"channel":"secret","payload":1,"traceparent":"` + sampled(5) + `"}`, "error"},
		{`{"t":"publish","id":1,"channel":"secret","payload":"secret","traceparent":"nonsense"}`, "published"},
	} {
		accesstest.Must(t, socket.WriteMessage(websocket.TextMessage, []byte(x[0])))
		if _, answer, err := socket.ReadMessage(); !strings.HasPrefix(string(answer), `{"t":"`+x[1]) {
			t.Errorf("%s is answered by %s, %v", x[0], answer, err)
		}
	}
	otlp.flush()
	otlp.expect(map[int]string{
		1:  "{call shop/buy {commit m1, handler shop/buy m1 {own}}}",
		3:  "{commit m1, handler shop/buy m1 {own}}",
		4:  "{WebSocket publish}",
		5:  "{WebSocket publish invalid}",
		11: "{call shop/buy denied}",
		12: "{call shop/quote denied}",
		13: "",
	})
	// On a busy machine the member gives up on a slow worker, and runs the call itself.
	if tree := strings.Replace(otlp.tree(traceID(2)), "m1", "w", 1); tree != "{call shop/quote {handler shop/quote w {own}}}" {
		t.Errorf("the call of the service is %s", tree)
	}
}

// A request with a malformed header is served as if it had none, and begins a trace. A probe begins none.
func TestRequestWithoutATraceBeginsOne(t *testing.T) {
	otlp, answer := newCollector(t), ""
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(newShop)
		port := newPort(t, c.Member(0))
		answer = post(port, "buy", "", "traceparent", sampled(1)+"x")
		send(port, http.MethodGet, "/healthz", "")
		send(port, http.MethodGet, "/metrics", "")
	})
	otlp.flush()
	var names []string
	for _, s := range otlp.spans {
		if id := fmt.Sprintf("%x", s.GetTraceId()); id == traceID(1) || !strings.Contains(answer, id) {
			t.Errorf("%s is in the trace %s, and the answer is %s", s.GetName(), id, answer)
		}
		names = append(names, s.GetName())
	}
	if slices.Sort(names); !slices.Equal(names, []string{portSpan, "call shop/buy", "commit", "handler shop/buy", "own"}) {
		t.Errorf("the spans are %q", names)
	}
}

// BenchmarkUnsampledCalls compares the throughput of handler calls on three members with tracing off, and
// with tracing on and each call in a trace that is not sampled. The two alternate in short turns, so that
// both meet the same machine.
func BenchmarkUnsampledCalls(b *testing.B) {
	const callers, callsPerTurn = 64, 50
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	setEnvironment(b, "OTEL_EXPORTER_OTLP_ENDPOINT="+server.URL)
	off := otel.GetTracerProvider()
	defer must(Start(b.Context(), Config{Logger: quiet}))()
	providers := [2]trace.TracerProvider{off, otel.GetTracerProvider()}
	contexts := [2]context.Context{b.Context(), in(b.Context(), unsampled(1))}

	add := processingunit.Method[order, int]{Unit: "bench", Name: "add"}
	c := gridtest.New(b, 3, gridtest.WithConfig(func(c *grid.Config) { c.Logger = quiet }))
	c.Deploy(func() *processingunit.Unit {
		u := processingunit.New("bench")
		orders := processingunit.Space[order](u, "orders")
		add.Handle(u, func(_ context.Context, tx *grid.Tx, o order) (int, error) {
			old, _ := orders.In(tx).Read(o.ID) // zero at first
			o.Count = old.Count + 1
			return o.Count, orders.In(tx).Write(o)
		})
		return u
	})
	g := c.Dial()
	for _, keys := range []int{callers, 1} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			var seconds, allocations [2]float64
			for turn := 0; b.Loop(); turn++ {
				for _, mode := range []int{turn % 2, 1 - turn%2} {
					if otel.GetTracerProvider() != providers[mode] {
						otel.SetTracerProvider(providers[mode])
					}
					var before, after runtime.MemStats
					runtime.ReadMemStats(&before)
					var running sync.WaitGroup
					began := time.Now()
					for i := range callers {
						running.Go(func() {
							o := order{ID: fmt.Sprint(i % keys)}
							for range callsPerTurn {
								must(add.Call(contexts[mode], g, o))
							}
						})
					}
					running.Wait()
					seconds[mode] += time.Since(began).Seconds()
					runtime.ReadMemStats(&after)
					allocations[mode] += float64(after.Mallocs - before.Mallocs)
				}
			}
			calls := float64(b.N * callers * callsPerTurn)
			for mode, name := range []string{"off", "unsampled"} {
				b.ReportMetric(calls/seconds[mode], name+"-calls/s")
				b.ReportMetric(allocations[mode]/calls, name+"-allocs/call")
			}
			b.ReportMetric(seconds[0]/seconds[1], "unsampled/off")
		})
	}
}
