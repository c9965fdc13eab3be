package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
)

// pausedConn sends nothing while paused is locked.
type pausedConn struct {
	net.Conn
	paused *sync.RWMutex
}

func (c pausedConn) Write(b []byte) (int, error) {
	c.paused.RLock()
	defer c.paused.RUnlock()
	return c.Conn.Write(b)
}

// Collisions are listed newest first, and counted by describe and the metrics. A replay restores the
// lost value and removes its collision from the journal.
func TestCollisions(t *testing.T) {
	t.Parallel()
	type cart struct {
		ID string `grid:"id,key" json:"id"`
		By string `grid:"by"     json:"by"`
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	g, err := grid.Open(ctx, grid.Config{Name: "m1", Partitions: 4, Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	must(t, err)
	defer g.Close()
	var paused sync.RWMutex
	client, err := grid.DialWith(ctx, func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		return pausedConn{conn, &paused}, nil
	}, g.Node().Addr())
	must(t, err)
	defer client.Close()
	near, err := grid.OpenEventual[cart](ctx, g, "carts")
	must(t, err)
	far, err := grid.OpenEventual[cart](ctx, client, "carts")
	must(t, err)
	for _, key := range []string{"first", "second", "third"} {
		func() {
			paused.Lock()
			defer paused.Unlock()
			must(t, far.Write(ctx, cart{key, "client"}))
			must(t, near.Write(ctx, cart{key, "member"}))
			must(t, near.Sync(ctx))
		}()
		must(t, far.Sync(ctx))
	}

	spacegrid := func(status int, line, want string) string {
		t.Helper()
		var out, notes bytes.Buffer
		got := run(ctx, append(strings.Fields(line), "--addr", g.Node().Addr()), nil, &out, &notes)
		if said := out.String() + notes.String(); got != status || !strings.Contains(said, want) {
			t.Fatalf("%s: status %d, want %d and %q in:\n%s", line, got, status, want, said)
		}
		return out.String()
	}
	t.Log(spacegrid(cli.ExitOK, "collisions carts", `{"by":"client","id":"second"}`))
	t.Log(spacegrid(cli.ExitOK, "space describe carts", "3 since the members started"))
	var newest struct {
		ID   string `json:"id"`
		Lost cart   `json:"lost"`
	}
	must(t, json.Unmarshal([]byte(spacegrid(cli.ExitOK, "collisions carts --limit 1 -o json", "the journal has 3 collisions")), &newest))
	if newest.Lost.ID != "third" {
		t.Fatalf("the newest collision is %+v", newest)
	}
	spacegrid(cli.ExitOK, "collisions carts --replay "+newest.ID, newest.ID)
	spacegrid(cli.ExitOK, "read carts third", fmt.Sprintf(`"by":%q`, newest.Lost.By))
	spacegrid(cli.ExitNotFound, "collisions carts --replay "+newest.ID, "has no collision")
	spacegrid(cli.ExitUsage, "collisions default", "only an eventual space")
	spacegrid(cli.ExitNotFound, "collisions nothing", "nothing")

	port, err := web.New(web.Config{Grid: g, Self: "m1"})
	must(t, err)
	defer port.Close()
	metrics := httptest.NewRecorder()
	port.ServeHTTP(metrics, httptest.NewRequest(http.MethodGet, "http://127.0.0.1/metrics", http.NoBody))
	for _, want := range []string{`spacegrid_eventual_collisions_total{space="carts"} 3`, `spacegrid_view_clients{space="carts"} 1`} {
		if !strings.Contains(metrics.Body.String(), want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
}
