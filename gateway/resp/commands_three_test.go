package resp

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

// The usual Go client works against any of three members as with Redis: every member answers for
// every key, whichever member leads its partition, and all of them see what one has acknowledged.
func TestGoRedisOfThreeMembers(t *testing.T) {
	t.Parallel()
	addresses := startThree(t)
	for i, address := range addresses {
		t.Run(fmt.Sprint("member", i+1), func(t *testing.T) {
			c := redis.NewClient(&redis.Options{Addr: address, Protocol: 3})
			defer c.Close()
			useClient(t, c)
			if err := c.Set(t.Context(), "last", i, 0).Err(); err != nil {
				t.Fatal(err)
			}
			for _, other := range addresses {
				o := redis.NewClient(&redis.Options{Addr: other})
				if got, err := o.Get(t.Context(), "last").Int(); err != nil || got != i {
					t.Errorf("%s has %v, %v", other, got, err)
				}
				o.Close()
			}
		})
	}
}

// Clients come before the member knows how many partitions there are. What they write, then and
// afterwards, is where every other member looks for it.
func TestCommandsThatComeBeforeTheGridIsFormed(t *testing.T) {
	t.Parallel()
	dialogs := [][][]string{
		{{"SET", "a", "v"}},
		{{"GET", "b"}, {"SET", "b", "v"}},
		{{"MSET", "c", "v", "d", "v"}},
		{{"MSETNX", "e", "v", "f", "v"}},
		{{"MULTI"}, {"SET", "g", "v"}, {"SET", "h", "v"}, {"EXEC"}},
		{{"APPEND", "i", "v"}},
	}
	var clients []*peer
	addresses := startThreeAround(t, func(address string) {
		for _, commands := range dialogs {
			p := dialPeer(t, address)
			for _, c := range commands {
				if err := p.send(c...); err != nil {
					t.Fatal(err)
				}
			}
			clients = append(clients, p)
		}
		time.Sleep(100 * time.Millisecond) // they wait in the member
	})
	keys := strings.Fields("a b c d e f g h i")
	for i, p := range clients {
		for _, c := range dialogs[i] {
			if reply, err := showReply(p.r); err != nil || strings.HasPrefix(reply, "-") {
				t.Errorf("%v: %s, %v", c, reply, err)
			}
		}
		keys = append(keys, fmt.Sprint("later", i))
		if reply, err := p.call("SET", keys[len(keys)-1], "v"); reply != "+OK" {
			t.Errorf("%s, %v", reply, err)
		}
	}
	other := dialPeer(t, addresses[1])
	for _, key := range keys {
		if reply, err := other.call("GET", key); reply != `"v"` {
			t.Errorf("%s is %s at another member: %v", key, reply, err)
		}
	}
}

// startThree starts a cluster of three members in this process, each with a Redis port, and returns
// the ports' addresses.
func startThree(t *testing.T) []string {
	t.Helper()
	return startThreeAround(t, func(string) {})
}

// startThreeAround is startThree that calls early while the first member waits for the others.
func startThreeAround(t *testing.T, early func(address string)) (addresses []string) {
	t.Helper()
	_, addresses = startThreePorts(t, early)
	return addresses
}

// startThreePorts is startThreeAround that also returns the handlers.
func startThreePorts(t testing.TB, early func(address string)) (handlers []*Commands, addresses []string) {
	t.Helper()
	const members = 3
	ports := freeAddresses(t, 2*members)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var grids []*grid.Grid
	t.Cleanup(func() {
		// Each member waits until its departure is announced, so they close concurrently.
		var wg sync.WaitGroup
		for _, g := range grids {
			wg.Go(func() { _ = g.Close() })
		}
		wg.Wait()
	})
	for i := range members {
		gossip := ports[members+i]
		g, err := grid.Open(ctx, grid.Config{
			Name: fmt.Sprint("m", i+1), Listen: ports[i], Gossip: gossip, Expect: members, Groups: members, Partitions: 32,
			Join:   slices.DeleteFunc(slices.Clone(ports[members:]), func(a string) bool { return a == gossip }),
			Logger: quiet(),
		})
		if err != nil {
			t.Fatal(err)
		}
		grids = append(grids, g)
		h, address := startCommands(t, CommandsConfig{Grid: g})
		handlers, addresses = append(handlers, h), append(addresses, address)
		if i == 0 {
			early(address)
		}
	}
	for _, g := range grids {
		if err := g.Ready(ctx); err != nil {
			t.Fatal(err)
		}
	}
	return handlers, addresses
}

// freeAddresses returns loopback addresses that are currently unused.
func freeAddresses(t testing.TB, n int) []string {
	t.Helper()
	addrs, err := ports.Free(t.Context(), n)
	if err != nil {
		t.Fatal(err)
	}
	return addrs
}
