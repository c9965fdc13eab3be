package resp

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// eachLayout runs a test in virtual time on one member, and on three with one group and with three. The links
// between members take a millisecond, so that transactions hold their locks for some time.
func eachLayout(t *testing.T, test func(t *testing.T, ports []func() *portClient, g *grid.Grid)) {
	for _, layout := range []struct{ members, groups int }{{1, 1}, {3, 1}, {3, 3}} {
		t.Run(fmt.Sprintf("%d members %d groups", layout.members, layout.groups), func(t *testing.T) {
			_, slow := slowLinks()
			gridtest.Run(t, layout.members, func(t *testing.T, c *gridtest.Cluster) {
				var ports []func() *portClient
				for i := range layout.members {
					ports = append(ports, portOf(t, c.Member(i)))
				}
				test(t, ports, c.Member(0))
			}, slow, func(c *grid.Config) { c.Partitions, c.Groups = 6, layout.groups })
		})
	}
}

// keepSending lets clients on all ports send the lines that next returns, until stop is called.
func keepSending(ports []func() *portClient, clients int, next func(client, round int) string) (stop func()) {
	var stopped atomic.Bool
	var wg sync.WaitGroup
	for client := range clients {
		p := ports[client%len(ports)]()
		wg.Go(func() {
			time.Sleep(time.Duration(client) * 700 * time.Microsecond)
			for round := 0; !stopped.Load() && round < 2000; round++ {
				p.ask(next(client, round))
				time.Sleep(200 * time.Microsecond)
			}
		})
	}
	time.Sleep(30 * time.Millisecond)
	return func() { stopped.Store(true); wg.Wait() }
}

// A prepared transaction may already be visible in its home partition. So every linearizable read of what it
// writes waits for its outcome, on each member, and reads of anything else do not.
func TestReadsWaitForPreparedWrites(t *testing.T) {
	eachLayout(t, func(t *testing.T, ports []func() *portClient, g *grid.Grid) {
		for _, connect := range ports {
			p := connect()
			for line, want := range map[string]string{
				"GET {a}x":                       `"new"`,
				"TTL {a}x":                       `-1`,
				"LRANGE {a}x 0 -1":               `-WRONGTYPE .*`,
				"MGET {a}x {a}y":                 `\["new" nil\]`,
				"EXISTS {a}y {a}x":               `1`,
				"MULTI;GET {a}x;EXEC":            `.*\["new"\]`,
				"MULTI;LRANGE {a}x 0 -1;EXEC":    `.*\[-WRONGTYPE .*`,
				"WATCH {a}x;MULTI;GET {a}x;EXEC": `.*\["new"\]`,
				"DEL {a}y;GET {a}x":              `0;"new"`,
				"SET {a}x v NX EXAT 1":           `nil`,
				"GETDEL {a}x":                    `"new"`,
				"KEYS *":                         `\["{a}x"\]`,
				"DBSIZE":                         `1`,
				"SPACE.QUERY default ALLOWSCAN":  `.*"new".*`,

				`EVAL "return redis.call('get',KEYS[1])" 1 {a}x`: `"new"`,
			} {
				commit, began := prepareWrite(t, g, "{a}x", "new"), time.Now()
				p.expect("GET {a}y;SPACE.QUERY default WHERE n=1 ALLOWSCAN", `nil;\[\]`)
				if time.Since(began) > 50*time.Millisecond {
					t.Errorf("reads of other entries took %v", time.Since(began))
				}
				var wg sync.WaitGroup
				wg.Go(func() { time.Sleep(50 * time.Millisecond); commit() })
				p.expect(line, want)
				wg.Wait()
				p.ask("DEL {a}x")
			}
		}
	})
}

// A read that waits for a transaction without an outcome fails in the end, and delays no other for long.
func TestAReadOfAnUndecidedWrite(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		connect := portOf(t, c.Dial())
		defer prepareWrite(t, c.Member(0), "{a}x", "new")()
		var wg sync.WaitGroup
		for range 4 {
			waiting, other := connect(), connect()
			wg.Go(func() { waiting.expect("GET {a}x", "-CLUSTERDOWN .*") })
			wg.Go(func() {
				began := time.Now()
				if other.expect("GET {a}y", "nil"); time.Since(began) > time.Second {
					t.Errorf("the read of another key took %v", time.Since(began))
				}
			})
		}
		wg.Wait()
	}, smallGrid)
}

// Transactions that only read an entry lock it too, and many can keep it locked all the time. Writes by filter,
// FLUSHDB and plain writes neither skip it nor starve.
func TestWritesBesideReadLocks(t *testing.T) {
	eachLayout(t, func(t *testing.T, ports []func() *portClient, _ *grid.Grid) {
		p := ports[0]()
		defer keepSending(ports, 12, func(client, n int) string {
			return fmt.Sprintf("MULTI;SET order%d 1;HGET item%d price;GET config;EXEC", client, (client+n)%10)
		})()
		for round := range 2 {
			for i := range 10 {
				p.expect(fmt.Sprintf("HSET item%d brand acme", i), "1")
			}
			began := time.Now()
			p.expect("SET config 1", `\+OK`)
			changed := p.ask(fmt.Sprintf(`SPACE.CHANGE default WHERE "brand = 'acme'" LIMIT 100 SET price %d`, round))
			if n := strings.Count(changed, `"item`); n != 10 {
				t.Errorf("%d of 10 entries were changed: %.100s", n, changed)
			}
			p.expect("FLUSHDB;GET config;KEYS item*", `\+OK;nil;\[\]`)
			if time.Since(began) > time.Second {
				t.Fatalf("the writes took %v", time.Since(began))
			}
		}
	})
}

// FLUSHDB ends whatever others write, and removes a key once.
func TestFlushBesideWriters(t *testing.T) {
	eachLayout(t, func(t *testing.T, ports []func() *portClient, _ *grid.Grid) {
		var starts atomic.Int64
		var wg sync.WaitGroup
		for i := range 16 {
			p := ports[i%len(ports)]()
			wg.Go(func() {
				for range 30 {
					if time.Sleep(time.Millisecond); p.ask("INCR n") == "1" {
						starts.Add(1)
					}
				}
			})
		}
		time.Sleep(20 * time.Millisecond)
		ports[0]().expect("FLUSHDB", `\+OK`)
		if wg.Wait(); starts.Load() != 2 {
			t.Errorf("the counter started %d times, want once before FLUSHDB and once after", starts.Load())
		}
	})
}

// Commands that read a key and then write it wait for their turn at a contended key.
func TestCompareAndSwapCommandsDoNotStarve(t *testing.T) {
	eachLayout(t, func(t *testing.T, ports []func() *portClient, _ *grid.Grid) {
		ports[0]().ask("SET {s}k 1 EX 600")
		defer keepSending(ports, 6, func(int, int) string { return "SET {s}k 1 EX 600" })()
		var wg sync.WaitGroup
		for i, line := range []string{
			"GETEX {s}k EX 600", "GETSET {s}k 1", "SET {s}k 1 GET", "PERSIST {s}k", "EXPIRE {s}k 700 GT", "GETDEL {s}k", "RENAME {s}k {s}to",
		} {
			p := ports[i%len(ports)]()
			wg.Go(func() {
				for range 3 {
					p.expect(line, `"1"|nil|[01]|\+OK|-ERR no such key`)
				}
			})
		}
		wg.Wait()
	})
}

// Time that a script waits for a key is not its own. It succeeds if it gets the key before the deadline, and
// otherwise gets an error that clients retry.
func TestAScriptThatWaits(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		for wait, want := range map[time.Duration]string{scriptTime + time.Second: "2", cluster.DefaultTimeout + time.Second: "-(TRYAGAIN|CLUSTERDOWN) .*"} {
			commit := prepareWrite(t, c.Member(0), "x", "1")
			var wg sync.WaitGroup
			wg.Go(func() { time.Sleep(wait); commit() })
			p.expect(`EVAL "redis.call('get','x') return redis.call('incr','x')" 0`, want)
			wg.Wait()
		}
	}, smallGrid)
}

// No budget of a command fails a part of a MULTI or of a pipeline. Between changes of one value, a read has
// the value of its moment.
func TestManyChangesOfLargeValues(t *testing.T) {
	if !memorytest.Alone(t) {
		return
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		var bits strings.Builder
		for i := range 200 {
			fmt.Fprintf(&bits, "SETBIT b %d 1;", i)
		}
		for _, line := range []string{bits.String(), "MULTI;" + bits.String() + "EXEC;", "MULTI;MSET a 1 c 1;" + bits.String() + "EXEC;"} {
			const most = 100 << 20
			bytes := memorytest.Least(most, func() uint64 {
				p.ask("DEL b;SETBIT b 8000000 1")
				return memorytest.Sample(func() { p.expect(line+"BITCOUNT b", "[^-]*;201") })
			})
			if bytes > most {
				t.Errorf("%.20s: %d bytes were allocated, as if each change had copied the value", line, bytes)
			}
		}
		for _, others := range []string{"", "MSET a 1 c 1;"} {
			p.expect("SET s @ EX 100;MULTI;"+others+"SETBIT s 1 1;SETBIT s 7 1;GET s;SETBIT s 6 1;SETBIT s 9 1;GET s;SETBIT s 15 1;SETBIT s 14 1;EXEC;GET s;TTL s",
				`.*1 0 "A" 0 0 "C@" 0 0\];"CC";100`)
		}
	}, smallGrid)
}

// A key may change its kind several times in one transaction, and a hash ends with its last field in every
// database that has transactions.
func TestKeysThatEndInATransaction(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		p.expect("LPUSH l a;MULTI;SET l 1;GETEX other EX 9;LSET l 0 x;DEL l;EXEC;EXISTS l", `.*\[\+OK nil -WRONGTYPE .* 1\];0`)
		p.ask("SPACE.CREATE db1 MODE replicated;SELECT 1;HSET h f 1;EXPIRE h 1000;SET {h}text x")
		p.expect("MULTI;HDEL h f;HSET h g 1;TTL h;EXEC", `.*\[1 1 -1\]`)
		p.expect("WATCH h;MULTI;INCR {h}n;HGET {h}text f;EXEC;GET {h}n", `.*\[1 -WRONGTYPE .*\];"1"`)
	}, smallGrid)
}

// A transaction that changes too many elements fails as a whole, with an error that names the limit.
func TestTooManyElementsInATransaction(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p, push := portOf(t, c.Member(0))(), strings.Fields("RPUSH list"+strings.Repeat(" x", 60_000))
		const want = "-ERR a transaction changes at most 262144 elements"
		if got, err := p.transaction(push, push, push, push, push, push); !strings.HasPrefix(got, want) {
			t.Errorf("MULTI: %.200s, %v", got, err)
		}
		for i := range 5 {
			p.check(t, strconv.Itoa((i+1)*60_000), push...)
		}
		p.expectPrefix(t, want, "RENAME", "list", "other")
		p.check(t, "300000", "LLEN", "list")
	}, smallGrid)
}

// A member that does not hear the leader of some group drops its clients' caches, whichever link is cut.
func TestTrackingOverACutLink(t *testing.T) {
	for _, m := range sweeptest.Cases([][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}) {
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			reader, writer := portOf(t, c.Member(m[0]))(), portOf(t, c.Member(m[2]))()
			keys := strings.Fields("a b c d e f g h i j k l")
			reader.ask("HELLO 3;CLIENT TRACKING ON;MGET " + strings.Join(keys, " "))
			writer.ask("SET other 1;RPUSH list 1")
			time.Sleep(4 * time.Second)
			reader.expectPushes("")
			c.Cut(m[0], m[1])
			writer.expect("MSET "+strings.Join(keys, " 1 ")+" 1", `\+OK`)
			accesstest.Must(t, reader.SetReadDeadline(time.Now().Add(3*time.Second)))
			for stale := len(keys); stale > 0; {
				push, err := showReply(reader.r)
				if err != nil {
					t.Fatalf("members %v: %d keys were not invalidated", m, stale)
				}
				if stale -= strings.Count(push, `"`)/2 - 1; strings.Contains(push, "nil") {
					break
				}
			}
		}, func(c *grid.Config) { c.Partitions, c.Groups = 6, 3 })
	}
}

// In an eventual database, what is written or renewed before an entry's deadline keeps the entry, even if the
// partition hears of it only after the expiry. A delete on the other side still wins, and a write after
// the deadline starts a new entry.
func TestRenewalsThatArriveAfterTheExpiry(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		p, other := portOf(t, c.Member(0))(), portOf(t, c.Member(1))()
		p.ask("SPACE.CREATE db1 MODE eventual")
		p.expect("SELECT 1;HSET cart tea 1;EXPIRE cart 4;SET s 0 EX 4;SET kept 0 EX 4;SET ends 0 EX 4;SET deleted 0 EX 4;WAIT 1 0", `[^-]*`)
		time.Sleep(time.Second)
		c.Isolate(0)
		other.expect("SELECT 1;DEL deleted", `\+OK;1`)
		p.expect("SET kept 1;INCR ends;EXPIRE deleted 600;SET anew 5 PX 100", `\+OK;1;1;\+OK`)
		time.Sleep(time.Second)
		p.expect("INCR anew", "1")
		for i := 0; i < 120 && !t.Failed(); i++ {
			p.expect(fmt.Sprintf("HSET cart milk %d;EXPIRE cart 600;SET s %d EX 600;HGET cart tea", i, i), `[01];1;\+OK;"1"`)
			if time.Sleep(100 * time.Millisecond); i == 60 {
				c.Heal()
			}
		}
		p.ask("WAIT 1 0")
		time.Sleep(2 * time.Second)
		for _, p := range []*portClient{p, other} {
			p.expect("HMGET cart tea milk;TTL cart;MGET s kept ends deleted anew", `\["1" "119"\];59\d;\["119" "1" nil nil "1"\]`)
		}
		p.expect("SPACE.COUNT db1-collisions", "1")
	}, smallGrid)
}

// A lease that a pending write grants runs while the grid has no leader, also in a partition that has no lease yet.
func TestPendingLeasesRunWithoutALeader(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		writer := (c.Leader("anew") + 1) % 3 // a leader would put the writes into its log
		p := portOf(t, c.Member(writer))()
		p.ask("SPACE.CREATE db1 MODE eventual")
		p.expect("SELECT 1;GET anew", `\+OK;nil`)
		time.Sleep(time.Second)
		c.Isolate(writer)
		c.Cut((writer+1)%3, (writer+2)%3)
		p.expect("SET anew 5 PX 100;SET renewed 7 PX 2000", `\+OK;\+OK`)
		time.Sleep(time.Second)
		p.expect("INCR anew;EXPIRE renewed 600", "1;1")
		time.Sleep(30 * time.Second)
		c.Heal()
		time.Sleep(10 * time.Second)
		portOf(t, c.Member(1))().expect("SELECT 1;MGET anew renewed;TTL renewed", `\+OK;\["1" "7"\];5[56]\d`)
	}, smallGrid)
}
