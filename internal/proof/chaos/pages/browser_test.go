//go:build proof

package pages

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// patience bounds every wait.
const patience = 3 * time.Minute

var (
	oldBuild = flag.String("old", "", "a build of docs/examples/live")
	newBuild = flag.String("new", "", "the build that replaces it")
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("after %v, still not: %s", patience, what)
		}
	}
}

// start runs a program until the test ends.
func start(t *testing.T, name string, env []string, command ...string) *process.Process {
	p := must(process.Start(name, filepath.Join(t.TempDir(), "log"), env, command...))
	t.Cleanup(func() {
		if p.Kill(); t.Failed() {
			t.Logf("%s: %s", name, p.Tail())
		}
	})
	return p
}

func get(addr, path string) (body string, ok bool) {
	response, err := (&http.Client{Timeout: patience}).Get("http://" + addr + path)
	if err != nil {
		return "", false
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	return string(b), err == nil && response.StatusCode == http.StatusOK
}

func awaitReady(t *testing.T, app string) {
	t.Helper()
	await(t, app+" is ready", func() bool { _, ok := get(app, "/readyz"); return ok })
}

// balancer passes each connection to the first address that accepts it.
func balancer(t *testing.T, addrs []string) *httptest.Server {
	front := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite:      func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", r.In.Host },
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, _ string) (nc net.Conn, err error) {
			for _, addr := range addrs {
				if nc, err = new(net.Dialer).DialContext(ctx, network, addr); err == nil {
					break
				}
			}
			return nc, err
		}},
	})
	t.Cleanup(front.Close)
	return front
}

type order struct {
	ID     string `grid:"id,key"`
	Buyer  string `grid:"buyer"`
	Status string `grid:"status"`
	Margin int    `grid:"margin"`
}

type session struct {
	Token string `grid:"token,key"`
	Buyer string `grid:"buyer"`
}

// In Chromium, two buyers of a secured shop each see every change of their own orders once, while all processes are
// replaced by another build, and while a worker and then a member are killed. The script has the checks.
func TestTwoBuyers(t *testing.T) {
	if *oldBuild == "" {
		t.Skip("it takes -old and -new")
	}
	programtest.Need(t, "node")
	if os.Getenv("CHROMIUM") == "" {
		programtest.Need(t, "chromium")
	}
	old, next := *oldBuild, *newBuild
	ctx, dir := t.Context(), t.TempDir()
	spacegrid := func(args ...string) string {
		c := exec.CommandContext(ctx, binarytest.Path(t), args...)
		c.Dir, c.Stderr = dir, os.Stderr
		return strings.TrimSpace(string(must(c.Output())))
	}
	spacegrid("cert", "new", "certs")
	free := must(ports.Free(ctx, 11))
	apps, peers, gossip, ca := free[:5], free[5:8], free[8:], filepath.Join(dir, "certs", "ca.crt")
	members := make([]*process.Process, len(peers))
	startMember := func(i int, build string) {
		name := fmt.Sprint("m", i+1)
		members[i] = start(t, name, nil, build, "--name", name, "--dir", filepath.Join(dir, name), "--secure", "--certs", filepath.Dir(ca),
			"--listen", peers[i], "--gossip", gossip[i], "--join", strings.Join(gossip, ","), "--expect", "3", "--resp", "-", "--http", "-", "--app", apps[2+i])
	}
	for i := range members {
		startMember(i, old)
	}
	for _, app := range apps[2:] {
		awaitReady(t, app)
	}
	admin := spacegrid("user", "add", "root", "admin", "--admin", "m1")
	reader := spacegrid("user", "add", "worker", "run:shop", "read:orders", "read:sessions", "--admin", "m1")
	startWorker := func(i int, build string) *process.Process {
		p := start(t, fmt.Sprint("w", i+1), []string{"SPACEGRID_TOKEN=" + reader, "SPACEGRID_CA=" + ca}, build, "--worker", "--addr", strings.Join(peers, ","), "--app", apps[i])
		awaitReady(t, apps[i])
		return p
	}
	first := startWorker(0, old)

	g := must(grid.DialWith(ctx, grid.Login{Token: admin, CAFile: ca}.Dial, peers...))
	defer g.Close()
	orders, sessions, buyers := must(grid.OpenSpace[order](ctx, g, "orders")), must(grid.OpenSpace[session](ctx, g, "sessions")), []string{"ann", "bob"}
	write := func(step int) {
		for o := range 6 {
			for end := time.Now().Add(patience); ctx.Err() == nil; { // pages are not told of a write that is repeated
				buyer := buyers[o%2]
				if _, err := orders.Write(ctx, order{fmt.Sprint(buyer, o/2), buyer, strconv.Itoa(step), 42}); err == nil {
					break
				} else if time.Now().After(end) {
					t.Error(err)
					return
				}
				time.Sleep(100 * time.Millisecond)
			}
		}
	}
	for _, buyer := range buyers {
		must(sessions.Write(ctx, session{"session-of-" + buyer, buyer}))
	}
	write(0)

	goal := filepath.Join(dir, "goal")
	browser := start(t, "browser", []string{"SHOP=" + balancer(t, apps).URL, "GOAL=" + goal, "SECRETS=" + admin + " " + reader}, "node", "../drills/browser/live.js")
	expect := func(line string) {
		t.Helper()
		select {
		case said := <-browser.Lines():
			if said != line {
				t.Fatalf("the browser says %q, want %q", said, line)
			}
		case <-time.After(patience):
			t.Fatalf("the browser has not said %q", line)
		}
	}
	expect("connected 1")
	var step atomic.Int64
	var stop atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for ; !stop.Load(); time.Sleep(50 * time.Millisecond) {
			write(int(step.Add(1)))
		}
	})
	defer writer.Wait()
	defer stop.Store(true)
	flow := func() {
		t.Helper()
		from := step.Load()
		await(t, "orders change", func() bool { return step.Load() > from+10 })
	}

	for i := range slices.Backward(members) {
		flow()
		must(0, members[i].Stop())
		startMember(i, next)
		awaitReady(t, apps[2+i])
	}
	second := startWorker(1, next)
	for i, end := range []func(){func() { must(0, first.Stop()) }, second.Kill, members[0].Kill} {
		flow()
		end()
		expect(fmt.Sprint("connected ", i+2))
	}
	flow()
	stop.Store(true)
	writer.Wait()
	must(0, os.WriteFile(goal+".new", fmt.Append(nil, step.Load()), 0o644))
	must(0, os.Rename(goal+".new", goal))
	done, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	lines, err := browser.Output(done)
	if t.Log(lines); err != nil {
		t.Error(err)
	}
}
