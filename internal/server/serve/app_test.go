//go:build proof

package serve_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	"github.com/spacegrid/spacegrid/processingunit"
)

type order struct {
	ID string `grid:"id,key"`
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// startShop runs a program until stop, and returns once its --app is ready.
func startShop(t *testing.T, name, app string, args ...string) (ready, stop func()) {
	u := processingunit.New("shop")
	orders := processingunit.Space[order](u, "orders")
	u.HTTP("POST /orders/{id}", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := orders.Write(r.Context(), order{r.PathValue("id")}); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}))
	processingunit.Service[string, string]{Unit: "shop", Name: "load"}.Handle(u, func(ctx context.Context, s string) (string, error) {
		return s + " " + name + " " + processingunit.RequestID(ctx), nil
	})
	return startUnit(t, u, name, app, args...)
}

func startUnit(t *testing.T, u *processingunit.Unit, name, app string, args ...string) (ready, stop func()) {
	c := (&serve.Program{Process: serve.Process{Out: io.Discard}, Units: []*processingunit.Unit{u}}).Command()
	c.SetArgs(append(args, "--name", name, "--app", app))
	ctx, cancel := context.WithCancel(context.Background())
	// Programs share flag.CommandLine, so each has to finish parsing before the next one starts.
	parsing, parsed := context.WithCancel(ctx)
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		parsed()
		return run(c, args)
	}
	var running sync.WaitGroup
	running.Go(func() {
		defer parsed()
		if err := c.ExecuteContext(ctx); err != nil {
			t.Error(err)
		}
	})
	<-parsing.Done()
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return func() { await(t, func() bool { return fetch("GET", app, "/readyz", "") == "200 ok\n" }) }, stop
}

func await(t *testing.T, done func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) || t.Failed() {
			t.Fatal("the condition is not met")
		}
	}
}

func fetch(method, addr, path, body string) string {
	r := must(http.NewRequest(method, "http://"+addr+path, strings.NewReader(body)))
	r.Header.Set("Idempotency-Key", "k")
	r.Close = true
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	return fmt.Sprintf("%d %s", res.StatusCode, must(io.ReadAll(res.Body)))
}

// TestServicesAndLoadAtThePorts: HTTP and Redis clients call a service without a key, even one that is named
// like the route of the load. That route and the metrics show the load, and the need once it is declared. A
// worker that is asked to stop ends its program.
func TestServicesAndLoadAtThePorts(t *testing.T) {
	ctx, a := t.Context(), must(ports.Free(t.Context(), 7))
	has := func(got any, want ...string) {
		t.Helper()
		for _, part := range want {
			if !strings.Contains(fmt.Sprint(got), part) {
				t.Errorf("%.600v lacks %s", got, part)
			}
		}
	}
	workerReady, _ := startShop(t, "w", a[5], "--worker", "--addr", a[2], "--http", a[6])
	await(t, func() bool { return strings.HasPrefix(fetch("GET", a[6], "/readyz", ""), "503") })
	startShop(t, "m", a[4], "--partitions", "4", "--resp", a[0], "--http", a[1], "--listen", a[2], "--gossip", a[3])
	workerReady()
	has(fetch("GET", a[6], "/readyz?verbose", ""), "200", "[+] units ok")
	load := func() string { return fetch("GET", a[1], "/v1/units/shop/load", "") }
	await(t, func() bool { return strings.Contains(load(), `"instances":2`) })

	has(fetch("POST", a[1], "/v1/units/shop/load", `{"request":"hi"}`), `200 {"response":"hi w k"}`)
	has(fetch("POST", a[1], "/v1/units/shop/typo", `{}`), "400", `has no handler \"typo\"; choose from load`)
	client := redis.NewClient(&redis.Options{Addr: a[0], ReadTimeout: -1})
	defer client.Close()
	has(client.Do(ctx, "SPACE.CALL", "shop", "load", "", `"hi"`, "ID", "7"), `"hi w 7"`)
	has(client.Do(ctx, "SPACE.CALL", "shop", "typo", "", `"hi"`), "NOHANDLER")
	has(fetch("GET", a[1], "/v1/units/typo/load", ""), "404")
	if answer, _, _ := strings.Cut(load(), `"members"`); strings.Contains(answer, `"need"`) {
		t.Errorf("there is a need without a declaration: %s", answer)
	}

	g := must(grid.Dial(ctx, a[2]))
	defer g.Close()
	b, units := g.NewBatch(), must(g.CreateSpace(ctx, space.Definition{Name: autoscale.Space}))
	b.Set(units.ID, []byte(autoscale.DeclarationKey("shop")), must(json.Marshal(autoscale.Declaration{Unit: "shop", Instances: autoscale.Range{Min: 4, Max: 9}})))
	must(0, g.Run(ctx, b))
	has(load(), `"need":4,"workers":3,"reason":"min"`, `"name":"w","worker":true,"member":"m"`)
	has(fetch("GET", a[1], "/metrics", ""), `spacegrid_unit_load_need{unit="shop"} 4`, `spacegrid_unit_load_workers{unit="shop"} 3`, `spacegrid_unit_load_instances{unit="shop"} 2`)

	must(0, g.Host().Dispatcher().StopWorker(ctx, "w"))
	await(t, func() bool { return strings.Contains(fetch("GET", a[6], "/healthz", ""), "refused") })
}

// TestARollingRestartFailsNoRequest: clients that never retry, and move on only when a connection is refused,
// lose no request while three members and a worker restart in turn. Half of them reuse their connections.
func TestARollingRestartFailsNoRequest(t *testing.T) {
	a, dir := must(ports.Free(t.Context(), 10)), t.TempDir()
	apps, peers, gossip := a[:4], a[4:7], a[7:]
	start := func(i int) (ready, stop func()) {
		if i == 3 {
			return startShop(t, "w", apps[i], "--worker", "--addr", strings.Join(peers, ","))
		}
		name := fmt.Sprint("m", i)
		return startShop(t, name, apps[i], "--dir", dir+"/"+name, "--durability", "memory", "--partitions", "3", "--expect", "3",
			"--resp", "-", "--http", "-", "--listen", peers[i], "--gossip", gossip[i], "--join", strings.Join(gossip, ","))
	}
	var ready, stop [4]func()
	for i := range apps {
		ready[i], stop[i] = start(i)
	}
	for i := range apps {
		ready[i]()
	}

	var done atomic.Bool
	var answered atomic.Int64
	var clients sync.WaitGroup
	for i := range 8 {
		clients.Go(func() {
			// Elsewhere, closing a listener may reset a connection that has just been made.
			reuse := i%2 == 0 || runtime.GOOS != "linux"
			for at := i / 2; !done.Load(); at++ {
				if err := useConnection(apps[at%len(apps)], reuse, &done, &answered); err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
					t.Error(err)
					return
				}
			}
		})
	}
	defer clients.Wait()
	defer done.Store(true)
	for i := range apps {
		before := answered.Load()
		await(t, func() bool { return answered.Load() > before+50 })
		stop[i]()
		ready[i], stop[i] = start(i)
		ready[i]()
	}
	done.Store(true)
	clients.Wait()
	var stopping sync.WaitGroup
	for _, stop := range stop {
		stopping.Go(stop)
	}
	stopping.Wait()
	t.Log(answered.Load(), "requests")
}

// useConnection sends one request on a new connection, or with reuse up to 200, until the server asks to close it.
func useConnection(addr string, reuse bool, done *atomic.Bool, answered *atomic.Int64) error {
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer nc.Close()
	in := bufio.NewReader(nc)
	for range 200 {
		fmt.Fprintf(nc, "POST /orders/%d HTTP/1.1\r\nHost: shop\r\nContent-Length: 0\r\n\r\n", answered.Load()%100)
		res, err := http.ReadResponse(in, nil)
		if err != nil {
			return err
		}
		if body := must(io.ReadAll(res.Body)); res.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", res.Status, body)
		}
		answered.Add(1)
		if time.Sleep(2 * time.Millisecond); !reuse || res.Close || done.Load() {
			break
		}
	}
	return nil
}
