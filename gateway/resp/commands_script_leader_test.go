package resp

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

func togetherGrid(c *grid.Config) { smallGrid(c); c.Together = true }

// slowLinks returns a network that delays the messages between up to five members by a millisecond, so that requests
// overlap in virtual time, and the option that makes a cluster use it.
func slowLinks() (*wire.Network, gridtest.Option) {
	links := wire.NewNetwork()
	return links, func(c *grid.Config) {
		c.Tune = func(n *cluster.NodeConfig) {
			n.Network.Listen, n.Network.Dial = links.Listen, links.Dialer(string(n.Name))
			for _, other := range []string{"m1", "m2", "m3", "m4", "m5"} {
				links.Delay(string(n.Name), other, time.Millisecond)
			}
		}
	}
}

// openTogether is openGrid with all keys of database 0 in one partition.
func openTogether(t testing.TB) *grid.Grid {
	g, err := grid.Open(t.Context(), grid.Config{Name: "m1", Partitions: 16, Together: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Close() })
	return g
}

// startBothRoutes returns a port that runs all scripts itself, and one that tries a leader for each.
func startBothRoutes(t *testing.T) (inPort, onLeader string) {
	h := NewCommands(CommandsConfig{Grid: openGrid(t), Logger: quiet()})
	h.scriptsInPort = true
	_, inPort = start(t, Config{Handler: h})
	leader, onLeader := startCommands(t, CommandsConfig{Grid: openTogether(t)})
	t.Cleanup(func() {
		if leader.transactions.Leader.Load() == 0 && leader.transactions.Single.Load() > 0 {
			t.Error("no script has run on the leader")
		}
	})
	return inPort, onLeader
}

// nextNumber increments the only element of a list, which leaves the list's entry as it is. With ARGV[1] it also
// reads that key.
const nextNumber = `
	if ARGV[1] then redis.call('get', ARGV[1]) end
	local n = redis.call('lindex', KEYS[1], 0) + 1
	redis.call('lset', KEYS[1], 0, n)
	redis.call('set', KEYS[1] .. ':last', n, 'px', 900)
	redis.call('publish', 'numbers', n)
	return n`

// drawNumbers has each client run nextNumber several times, and checks that every number is drawn once. Every third
// client also reads the key "noise".
func drawNumbers(t *testing.T, clients []*portClient, rounds int, midway func()) {
	clients[0].expect("RPUSH list 0", "1")
	total := len(clients) * rounds
	drawn := make([]int, total)
	var wg sync.WaitGroup
	var count atomic.Int32
	for n, p := range clients {
		command := []string{"EVAL", nextNumber, "1", "list", "noise"}
		if n%3 != 0 {
			command = command[:4]
		}
		wg.Go(func() {
			for i := range rounds {
				reply, err := p.call(command...)
				if drawn[n*rounds+i], _ = strconv.Atoi(reply); err != nil || reply[0] == '-' {
					t.Errorf("%s, %v", reply, err)
				}
				if int(count.Add(1)) == total/2 {
					midway()
				}
			}
		})
	}
	wg.Wait()
	if slices.Sort(drawn); drawn[0] != 1 || drawn[total-1] != total || len(slices.Compact(slices.Clone(drawn))) != total {
		t.Errorf("the numbers are %v", drawn)
	}
	clients[0].expect("LINDEX list 0", fmt.Sprintf(`"%d"`, total))
}

// Scripts at a hot key run on its leader, many in one log entry, also if they change a structure, set a short
// expiry or publish. Those that only read write nothing to the log.
func TestHotScriptsShareLogEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, slow := slowLinks()
		c := gridtest.New(t, 3, togetherGrid, slow)
		const each, rounds = 8, 5
		var clients []*portClient
		for n := range 3 {
			connect := portOf(t, c.Member(n))
			for range each {
				clients = append(clients, connect())
			}
		}
		before := logEntries(t, c.Member(0))
		drawNumbers(t, clients, rounds, func() {})
		onLeader := uint64(0)
		for n := range 3 {
			onLeader += c.Member(n).Host().PortCounts().Leader.Load()
		}
		if entries := logEntries(t, c.Member(0)) - before; onLeader != 3*each*rounds || entries > onLeader/4 {
			t.Errorf("%d scripts have run on the leader, in %d log entries", onLeader, entries)
		}
		before = logEntries(t, c.Member(0))
		for _, p := range clients {
			p.expect(`EVAL "return redis.call('lrange', KEYS[1], 0, -1)" 1 list`, `\["120"\]`)
		}
		if entries := logEntries(t, c.Member(0)) - before; entries > each {
			t.Errorf("reads have written %d log entries", entries)
		}
	})
}

// At a hot sorted set, a script is much faster on the leader than in the ports, which take turns and may have no
// replica. A declared key of another partition keeps it in the ports. Time is virtual, so it counts round trips.
func TestHotScriptsGainOnTheLeader(t *testing.T) {
	const window = `EVAL "local n = redis.call('incr', KEYS[1]) redis.call('zremrangebyscore', KEYS[2], 0, n - 100) ` +
		`redis.call('zadd', KEYS[2], n, n) return redis.call('zcard', KEYS[2])" `
	const callers, rounds = 30, 8
	for _, members := range sweeptest.Cases([]int{3, 5}) {
		_, slow := slowLinks()
		gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
			var clients []*portClient
			for n := range members {
				connect := portOf(t, c.Member(n))
				for range callers / members {
					clients = append(clients, connect())
				}
			}
			run := func(keys string) time.Duration {
				began := time.Now()
				var wg sync.WaitGroup
				for _, p := range clients {
					wg.Go(func() {
						for range rounds {
							p.expect(window+keys, `\d+`)
						}
					})
				}
				wg.Wait()
				return time.Since(began)
			}
			onLeader, inPorts := run("2 {a}n {a}w"), run("3 {a}n {a}w b")
			t.Logf("%d members: %v on the leader, %v in the ports", members, onLeader, inPorts)
			if onLeader >= inPorts {
				t.Error("the leader gains nothing")
			}
		}, slow, func(c *grid.Config) { c.Groups = cluster.GroupsPreferOne })
	}
}

// A script takes effect and publishes once, although its leader is killed and a plain writer aborts scripts that
// others in their batch have built on. One of the members that may lead next has no Redis port.
func TestScriptsCountOnceOnLeaders(t *testing.T) {
	drawThroughFailover(t, 1)
	drawThroughFailover(t, 2)
}

// drawThroughFailover connects the clients to the member at an offset from the leader.
func drawThroughFailover(t *testing.T, offset int) {
	synctest.Test(t, func(t *testing.T) {
		links, slow := slowLinks()
		c := gridtest.New(t, 3, togetherGrid, slow)
		const each, rounds = 9, 4
		victim := c.Leader(grid.DefaultSpace)
		portOf(t, c.Member(victim))
		connect := portOf(t, c.Member((victim+offset)%3))
		subscriber, writer := connect(), connect()
		subscriber.ask("SUBSCRIBE numbers")
		var clients []*portClient
		for range each {
			clients = append(clients, connect())
		}
		var done atomic.Bool
		var others sync.WaitGroup
		others.Go(func() {
			for ; !done.Load(); time.Sleep(5 * time.Millisecond) {
				writer.ask("INCR noise")
			}
		})
		drawNumbers(t, clients, rounds, func() {
			others.Go(func() {
				time.Sleep(rand.N(6 * time.Millisecond)) // at any step of a batch
				links.Crash(c.Name(victim))
				c.Kill(victim)
			})
		})
		done.Store(true)
		others.Wait()
		writer.ask("PUBLISH numbers end")
		published := 0
		for ; ; published++ {
			if message, err := showReply(subscriber.r); err != nil || strings.Contains(message, "end") {
				break
			}
		}
		if published != each*rounds {
			t.Errorf("%d messages", published)
		}
	})
}

// A script that its leader declines runs in the port, and takes effect once.
func TestDeclinedScriptsRunInThePort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openGrid(t)
		p, counts := portOf(t, g)(), g.Host().PortCounts()
		routes := map[string]*atomic.Uint64{"leader": &counts.Leader, "port": &counts.Single, "across": &counts.Across}
		for i, x := range []struct{ source, route string }{
			{`redis.call('set', '{a}b', 1)`, "leader"},
			{`redis.pcall('lpush', 'a', 1)`, "leader"},
			{`redis.pcall('get', 'b')`, "across"},
			{`redis.call('set', 'b', 1)`, "across"},
			{`redis.call('dbsize')`, "port"},
			{`redis.call('select', 0)`, "port"},
			{`for i = 1, 200 do redis.sha1hex(('x'):rep(5e4)) end`, "port"},
			{`redis.call('publish', 'c', ('x'):rep(3e5))`, "port"},
		} {
			before := routes[x.route].Load()
			p.check(t, strconv.Itoa(i+1), "EVAL", "local n = redis.call('incr', KEYS[1]) "+x.source+" return n", "1", "a")
			if routes[x.route].Load() != before+1 {
				t.Errorf("%s: the route is not %s", x.source, x.route)
			}
		}
		for _, request := range []*scriptRequest{
			{}, {Args: [][]byte{[]byte("DEL"), []byte("a")}, Proto: 2}, {Args: [][]byte{[]byte("EVAL")}, Proto: 2}, {Args: [][]byte{{}}, DB: Databases},
		} {
			body, err := grid.Marshal(request)
			accesstest.Must(t, err)
			if _, err := g.Call(t.Context(), access.PortUnit, grid.DefaultSpace, []byte("a"), body); err == nil {
				t.Errorf("%v is accepted", request)
			}
		}
		p.check(t, `"8"`, "GET", "a")
	})
}

// The writes of a script on a leader have the events of its commands, and invalidate the caches of others.
func TestEventsOfScriptsOnALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openTogether(t)
		connect := portOf(t, g)
		p, subscriber, cache := connect(), connect(), connect()
		p.expect("CONFIG SET notify-keyspace-events KA", `\+OK`)
		subscriber.ask("SUBSCRIBE __keyspace@0__:list")
		cache.ask("HELLO 3;CLIENT TRACKING ON;LLEN list")
		p.expect(`EVAL "return redis.call('lpush', 'list', 1)" 0`, "1")
		if event, err := showReply(subscriber.r); !strings.HasSuffix(event, `"lpush"]`) || g.Host().PortCounts().Leader.Load() != 1 {
			t.Errorf("%s, %v", event, err)
		}
		cache.expectPushes(`\["invalidate" \["list"\]\]`)
	})
}

// In a database that is Together, every transaction and script stays in one partition, and expiries are read from
// its clock. Keys can still move to other databases, and cluster clients send all keys to its leader.
func TestTogetherDatabase(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		p, counts := portOf(t, c.Member(0))(), c.Member(0).Host().PortCounts()
		p.expect("SPACE.CREATE db1 TOGETHER", `.*"together" 1\]`)
		p.expect("SPACE.CREATE db2;SPACE.CREATE db2 TOGETHER;SPACE.CREATE db3 TOGETHER MODE replicated", `.*;-ERR .*;-ERR .*`)
		for _, db := range []string{"0", "1"} {
			p.expect("SELECT "+db+";WATCH w;MULTI;MSET a 1 b 2 c 3;RPUSH q x y;EXPIRE c 100;EXEC", `.*\[\+OK 2 1\]`)
			p.expect("MULTI;GET a;GET b;EXEC;RENAME c d;TTL d;LMOVE q r LEFT LEFT;BLPOP none r 0", `.*\["1" "2"\];\+OK;100;"x";\["r" "x"\]`)
			p.expect(`EVAL "return redis.call('incrby', 'a', redis.call('get', 'b'))" 0;MGET a b;DBSIZE`, `3;\["3" "2"\];4`)
		}
		if counts.Across.Load() != 0 || counts.Single.Load() == 0 {
			t.Errorf("%d transactions across partitions, %d in one", counts.Across.Load(), counts.Single.Load())
		}
		p.expect("MOVE a 2;MOVE b 2;MOVE d 2;SELECT 2;MGET a b;TTL d;MULTI;INCR a;INCR b;INCR c;EXEC", `1;1;1;\+OK;\["3" "2"\];100;.*\[4 3 1\]`)
		if counts.Across.Load() == 0 {
			t.Error("no transaction across partitions is counted")
		}
		p.expect("CLUSTER COUNTKEYSINSLOT 15495", "1") // of the key a
		if runs := NewCommands(CommandsConfig{Grid: c.Member(0)}).ownership(t.Context()); len(runs) != 1 {
			t.Errorf("the slots have %d owners", len(runs))
		}
	}, func(c *grid.Config) { togetherGrid(c); c.Partitions, c.Groups = 8, 2 })
}

// BenchmarkScriptRoutes runs two rate limiters with EVALSHA from 48 connections to three members, in the port and
// on the leaders: one counts in a string, and the other keeps a window in a sorted set.
func BenchmarkScriptRoutes(b *testing.B) {
	handlers, addresses := startThreePorts(b, func(string) {})
	clients := make([]*peer, 48)
	for i := range clients {
		clients[i] = dialPeer(b, addresses[i%3])
	}
	for _, script := range []struct{ name, source string }{
		{"counter", `local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], 60000) end return n`},
		{"window", `redis.call('zremrangebyscore', KEYS[1], 0, ARGV[1] - 100) redis.call('zadd', KEYS[1], ARGV[1], ARGV[1]) return redis.call('zcard', KEYS[1])`},
	} {
		if _, err := clients[0].call("SCRIPT", "LOAD", script.source); err != nil {
			b.Fatal(err)
		}
		for _, keys := range []int64{1, 10000} {
			for _, route := range []string{"port", "leader"} {
				for _, h := range handlers {
					h.scriptsInPort = route == "port"
				}
				name := fmt.Sprintf("%s/keys=%d/%s", script.name, keys, route)
				var calls atomic.Int64
				b.Run(name, func(b *testing.B) { evalConcurrently(b, clients, &calls, digestOf([]byte(script.source)), name, keys) })
			}
		}
	}
}

func evalConcurrently(b *testing.B, clients []*peer, calls *atomic.Int64, digest, prefix string, keys int64) {
	end := calls.Load() + int64(b.N)
	var wg sync.WaitGroup
	for _, p := range clients {
		p.SetDeadline(time.Now().Add(10 * time.Minute))
		wg.Go(func() {
			for n := calls.Add(1); n <= end; n = calls.Add(1) {
				if reply, err := p.call("EVALSHA", digest, "1", fmt.Sprint(prefix, n%keys), fmt.Sprint(n)); err != nil || reply[0] == '-' {
					b.Error(reply, err)
					return
				}
			}
		})
	}
	wg.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "scripts/s")
}
