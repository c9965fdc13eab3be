package resp

import (
	"bufio"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// portOf serves a grid in virtual time, and returns a function that connects to that one port.
func portOf(t *testing.T, g *grid.Grid) (connect func() *portClient) {
	return serveInMemory(t, NewCommands(CommandsConfig{Grid: g, Logger: quiet()}))
}

// serveInMemory is portOf for a handler.
func serveInMemory(t *testing.T, h *Commands) (connect func() *portClient) {
	network := wire.NewNetwork()
	l, err := network.Listen("port:1")
	accesstest.Must(t, err)
	s := New(Config{Handler: h, Logger: quiet()})
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
	return func() *portClient {
		nc, err := network.Dialer("client")(t.Context(), "port:1")
		accesstest.Must(t, err)
		t.Cleanup(func() { nc.Close() })
		return &portClient{&peer{nc, bufio.NewReader(nc)}, t, map[*Spec]bool{}}
	}
}

// block sends a command, and lets it begin to wait. The function that it returns checks the reply.
func (p *portClient) block(line string) (expect func(want string)) {
	accesstest.Must(p.t, p.send(strings.Fields(line)...))
	time.Sleep(20 * time.Millisecond)
	return func(want string) {
		p.t.Helper()
		if got, err := showReply(p.r); got != want {
			p.t.Errorf("%s: %s, %v, want %s", line, got, err, want)
		}
	}
}

// Each blocking command is woken by a write at another member, without delay, also in a database that does not exist yet.
func TestBlockedCommandsAreWoken(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		p, other := portOf(t, c.Member(0))(), portOf(t, c.Member(1))()
		p.ask("SELECT 3")
		other.ask("SELECT 3")
		for _, x := range [][3]string{
			{"BLPOP a b 0", "RPUSH b 1 2;DEL a", `["b" "1"]`},
			{"BRPOP a c 9", "SET a text;MULTI;RPUSH c 1;RPUSH c 2;EXEC;DEL a", `["c" "2"]`},
			{"BLMPOP 0 2 a d RIGHT COUNT 2", "RPUSH d 1 2 3", `["d" ["3" "2"]]`},
			{"BLMOVE e f LEFT RIGHT 0", "RPUSH e 1 2", `"1"`},
			{"BRPOPLPUSH g f 0", "LMOVE e g LEFT LEFT", `"2"`},
			{"BZPOPMIN a z 0", "ZADD z 2 y 1 x", `["z" "x" "1"]`},
			{"BZPOPMAX a y 0", "RENAME z y", `["y" "y" "2"]`},
			{"BZMPOP 0 1 z MAX COUNT 5", `EVAL "return redis.call('zadd','z',1,'x')" 0`, `["z" [["x" "1"]]]`},
			{"XREAD BLOCK 0 STREAMS a s $ $", "XADD s 1 f v;XGROUP CREATE s g $", `[["s" [["1-0" ["f" "v"]]]]]`},
			{"XREAD BLOCK 0 STREAMS s $", "XADD s 2 f v;XGROUP SETID s g $", `[["s" [["2-0" ["f" "v"]]]]]`},
			{"XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XADD s 3 f v", `[["s" [["3-0" ["f" "v"]]]]]`},
			{"XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XGROUP DESTROY s g", "-NOGROUP the consumer group this client was blocked on no longer exists"},
		} {
			expect, began := p.block(x[0]), time.Now()
			other.ask(x[1])
			if expect(x[2]); time.Since(began) > 500*time.Millisecond { // in virtual time; a poll takes a second
				t.Errorf("%s was woken after %v", x[0], time.Since(began))
			}
		}
		other.expect("LRANGE f 0 -1;XGROUP CREATE s g $", `\["2" "1"\];\+OK`)
		expect := p.block("XREADGROUP GROUP g c BLOCK 0 STREAMS s >")
		other.ask("DEL s")
		expect("-UNBLOCKED the stream key no longer exists")
		p.expect(`MULTI;BLPOP a 0;BLMOVE a b LEFT LEFT 0;XREAD BLOCK 0 STREAMS a $;EXEC;EVAL "return redis.call('blpop','a',0)" 0`, `.*;\[nil nil nil\];nil`)
	}, smallGrid)
}

// A wait ends at its timeout, by CLIENT UNBLOCK and with its connection, and takes nothing afterwards. The clients of one
// member are served in the order in which they began to wait.
func TestWaitsEnd(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		connect := portOf(t, c.Member(0))
		p, second, other := connect(), connect(), connect()
		id, began := p.ask("CLIENT ID"), time.Now()
		if p.expect("BLPOP a 1.5", "nil"); time.Since(began).Round(100*time.Millisecond) != 1500*time.Millisecond {
			t.Errorf("the timeout came after %v", time.Since(began))
		}
		expect := p.block("BLPOP a 0")
		other.expect("INFO clients;CLIENT UNBLOCK "+id+";CLIENT UNBLOCK "+id, `.*blocked_clients:1\\r.*;1;0`)
		expect("nil")
		expect = p.block("XREAD BLOCK 0 STREAMS a 0")
		other.expect("CLIENT UNBLOCK "+id+" LATER;CLIENT UNBLOCK "+id+" ERROR", `-ERR CLIENT UNBLOCK reason.*;1`)
		expect("-UNBLOCKED client unblocked via CLIENT UNBLOCK")

		expect, expectSecond := p.block("BLPOP a 0"), second.block("BLPOP a 0")
		other.ask("RPUSH a 1")
		expect(`["a" "1"]`)
		other.ask("RPUSH a 2")
		expectSecond(`["a" "2"]`)

		p.block("BLPOP a 0")
		p.Close()
		time.Sleep(time.Second)
		other.expect("RPUSH a 1;INFO clients", `1;.*blocked_clients:0\\r.*`)
		time.Sleep(time.Second)
		other.expect("LLEN a", "1")
	}, smallGrid)
}

// Elements that are popped for a client that has disconnected meanwhile go back to where they were.
func TestPopOfADisconnectedClientIsUndone(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		const delay = 100 * time.Millisecond
		remote, other := portOf(t, c.Dial()), portOf(t, c.Member(0))()
		c.Slow(0, delay)
		for _, x := range [][4]string{
			{"BLMPOP 0 1 l LEFT COUNT 2", "RPUSH l 1 2 3", "LRANGE l 0 -1", `["1" "2" "3"]`},
			{"BLMPOP 0 1 r RIGHT COUNT 2", "RPUSH r 1 2 3", "LRANGE r 0 -1", `["1" "2" "3"]`},
			{"BZPOPMIN z 0", "ZADD z 1 a", "ZRANGE z 0 -1 WITHSCORES", `["a" "1"]`},
		} {
			p := remote()
			p.block(x[0])
			time.Sleep(5 * delay)
			other.ask(x[1])
			c.Await("the pop has taken effect", func() bool { return other.ask(x[2]) != x[3] })
			p.Close() // before the port has the result
			c.Await("the pop is undone", func() bool { return other.ask(x[2]) == x[3] })
		}
	}, smallGrid)
}

// A user who loses the right to a key stops waiting for it.
func TestRevokedRightEndsAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := accesstest.Open(t, grid.Config{Logger: quiet()})
		connect := portOf(t, g)
		worker, app := connect(), connect()
		worker.ask("AUTH " + accesstest.Add(t, g, "worker", "take:default:jobs* read:default"))
		app.ask("AUTH " + accesstest.Add(t, g, "app", "write:default:jobs* read:default"))
		expect := worker.block("BRPOP jobs jobs2 0")
		app.ask("LPUSH jobs2 a")
		expect(`["jobs2" "a"]`)
		worker.expect("BRPOP jobs other 0;LPUSH jobs a;ZMPOP 2 jobs other MIN;XREADGROUP GROUP g c STREAMS other >", `(-NOPERM.*){4}`)
		app.expect("SUNIONSTORE jobs other;SUNIONSTORE other jobs;SORT jobs STORE other;BITOP NOT other jobs", `0;(-NOPERM.*){3}`)

		worker.block("BRPOP jobs 0")
		accesstest.Revoke(t, g, "worker", "take:default:jobs*")
		if reply, err := showReply(worker.r); !strings.HasPrefix(reply, "-NOPERM") {
			t.Errorf("after the revocation: %s, %v", reply, err)
		}
	})
}

// logEntries returns the length of the logs of a member.
func logEntries(t *testing.T, g *grid.Grid) (entries uint64) {
	var status struct {
		Groups []struct {
			Last uint64 `json:"last"`
		} `json:"groups"`
	}
	b, err := g.Node().Inspect(t.Context(), "status")
	accesstest.Must(t, err)
	accesstest.Must(t, json.Unmarshal(b, &status))
	for _, g := range status.Groups {
		entries += g.Last
	}
	return entries
}

// Workers that poll empty lists and streams write next to nothing to the log.
func TestIdleWorkersWriteNothing(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		const workers, seconds = 100, 3
		ports := []func() *portClient{portOf(t, c.Member(0)), portOf(t, c.Member(1)), portOf(t, c.Member(2))}
		ports[0]().expect("XGROUP CREATE s g $ MKSTREAM", `\+OK`)
		before := logEntries(t, c.Member(0))
		var wg sync.WaitGroup
		for i := range workers {
			p, line := ports[i%3](), "BRPOP q0 q1 q2 q3 1"
			if i%10 == 0 {
				line = "XREADGROUP GROUP g c BLOCK 1000 STREAMS s >"
			}
			wg.Go(func() {
				time.Sleep(time.Duration(i) * time.Second / workers) // or group commit would hide their writes
				for range seconds {
					p.expect(line, "nil")
				}
			})
		}
		wg.Wait()
		if n := logEntries(t, c.Member(0)) - before; before == 0 || n >= 5*seconds {
			t.Errorf("%d entries in %d seconds", n, seconds)
		}
	}, smallGrid)
}

// While leaders are killed, clients that block on several lists get every element exactly once and no error. Each gets
// the elements of a list in their order, and no element is left beside a waiting client.
func TestBlockedClientsThroughFailovers(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		const clients, rounds, each = 64, 2, 40
		keys := []string{"q0", "q1", "q2", "q3"}
		ports := []func() *portClient{portOf(t, c.Dial()), portOf(t, c.Dial())}
		popped := make(chan string, rounds*each*len(keys)+clients)
		var wg sync.WaitGroup
		for i := range clients {
			p := ports[i%2]()
			wg.Go(func() {
				for last := map[string]string{}; ; {
					reply := p.ask("BLPOP " + keys[i%4] + " " + keys[(i+1)%4] + " stop 0")
					key, item, _ := strings.Cut(reply, " ")
					if key == `["stop"` {
						return
					}
					if reply[0] != '[' || item <= last[key] {
						t.Errorf("%s after %s", reply, last[key])
						return
					}
					last[key] = item
					popped <- reply
				}
			})
		}
		producer, pushed := ports[0](), []string(nil)
		for round := range rounds {
			victim := c.Leader(keys[round])
			for i := range each {
				var line []string
				for _, key := range keys {
					item := fmt.Sprintf("%d-%03d", round, i)
					line, pushed = append(line, "RPUSH "+key+" "+item), append(pushed, fmt.Sprintf("[%q %q]", key, item))
				}
				if producer.expect(strings.Join(line, ";"), `[\d;]+`); i == each/2 {
					c.Kill(victim)
				}
			}
			c.Await("all elements are popped", func() bool { return len(popped) >= len(pushed) })
			c.Start(victim)
			c.Ready()
		}
		producer.ask("RPUSH stop" + strings.Repeat(" x", clients))
		wg.Wait()
		close(popped)
		var got []string
		for reply := range popped {
			got = append(got, reply)
		}
		slices.Sort(got)
		if slices.Sort(pushed); !slices.Equal(got, pushed) {
			t.Errorf("popped %v, pushed %v", got, pushed)
		}
	}, smallGrid)
}

// A client waits through an outage that is longer than any request, whether it began to wait before it or during it.
func TestWaitOutlastsAnOutage(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		connect, other := portOf(t, c.Member(0)), portOf(t, c.Member(1))()
		before := connect().block("BLPOP a 0")
		c.Isolate(0)
		during := connect().block("XREAD BLOCK 0 STREAMS s 0")
		time.Sleep(25 * time.Second)
		other.expect("RPUSH a 1;XADD s 1 f v", `1;"1-0"`)
		c.Heal()
		before(`["a" "1"]`)
		during(`[["s" [["1-0" ["f" "v"]]]]]`)
	}, smallGrid)
}
