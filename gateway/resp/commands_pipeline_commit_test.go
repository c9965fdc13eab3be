package resp

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// limiter counts the calls in a window of a minute.
const limiter = `EVAL "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('expire', KEYS[1], 60) end return n" 1 `

// repeated joins n copies of a line of commands, in which # stands for the number of the copy.
func repeated(n int, line string) string {
	lines := make([]string, n)
	for i := range lines {
		lines[i] = strings.ReplaceAll(line, "#", strconv.Itoa(i))
	}
	return strings.Join(lines, ";")
}

// The scripts and MULTIs of a pipeline take about the log entries of one, also with plain commands between them, and up
// to the limits of a shared commit.
func TestPipelinedTransactionsShareACommit(t *testing.T) {
	eachLayout(t, func(t *testing.T, ports []func() *portClient, g *grid.Grid) {
		p := ports[0]()
		p.ask(repeated(30, "SET warm# 1"))
		for _, x := range []struct {
			line, want string
			most       uint64
		}{
			{repeated(16, limiter+"a"), strings.Join(counting(0, 16), ";"), 2},
			{repeated(16, "MULTI;RPUSH {b}list #;INCR {b}n;EXEC"), `.*;\[16 16\]`, 2},
			{repeated(16, limiter+"{c}1;INCR {c}1;GET {c}1") + ";" + limiter + "{c}1", `1;2;"2";3;.*;"32";33`, 2},
			{repeated(16, limiter+"d#"), repeated(16, "1"), 16},
		} {
			before := logEntries(t, g)
			p.expect(x.line, x.want)
			if entries := logEntries(t, g) - before; entries > x.most {
				t.Errorf("%.60s: %d log entries", x.line, entries)
			}
		}
		p.expect(repeated(3*maxSharedTxns, limiter+"e"), strings.Join(counting(0, 3*maxSharedTxns), ";"))
		p.expect(limiter+"f;"+repeated(maxPlainBetween+1, "INCR f")+";"+limiter+"f", strings.Join(counting(0, maxPlainBetween+3), ";"))
	})
}

// Whatever a pipeline has, its replies, its keys, its messages, its keyspace events and its statistics are those of the
// same commands sent one by one.
func TestASharedCommitEqualsSeparateOnes(t *testing.T) {
	const write = `EVAL "return redis.call('rpush', 'log', redis.call('incr', 'n'))" 0`
	middles := []string{
		`EVAL "redis.call('set', 'x', 1) error('late')" 0`,
		`EVAL "redis.call('set', 'x', 2) redis.call('publish', 'c', 'lost') while true do local s = string.rep('x', 1e6) end" 0`,
		`EVAL "for i = 1, 1e6 do local x = i + i end return redis.call('incr', 'n')" 0`,
		`EVAL "redis.call('set', 'x', 3) return redis.call('publish', 'c', redis.call('get', 'n'))" 0`,
		`EVAL "for i = 1, 9 do redis.call('set', '{t}' .. i, string.rep('x', 1e6)) end" 0`,
		`EVAL "return redis.call('dbsize')" 0`, `EVAL "return redis.call('set', 'x', 4)" -1`, `EVAL_RO "return redis.call('del', 'n')" 0`,
		`EVAL "redis.call('select', 1) return redis.call('incr', 'n')" 0`, "EVALSHA 0000000000000000000000000000000000000000 0", `EVAL "(" 0`,
		"MULTI;INCR log;PUBLISH c multi;PING;SET x 5;EXEC", "MULTI;SET x 6;NOSUCH;EXEC", "MULTI;SET x 7;DISCARD", "MULTI;EXEC", "MULTI;MULTI;DBSIZE;EXEC",
		"MULTI;SELECT 1;INCR n;EXEC;" + write + ";SELECT 0", "WATCH n;" + write + ";MULTI;INCR n;EXEC", "EXEC",
		"SET x 8;DEL x;GET x;SET x 9 EX 1000;INCR x;TTL x;APPEND x 0;MULTI;PERSIST x;EXEC;INCR x;TTL x", "GET", "INCR log;LPOP log;HSET h f 1;HDEL h f;EXISTS h",
		"DEL log;SET log 1;DEL log;RPUSH log a;EXPIRE log 500;RPUSH log b;TTL log;LTRIM log 5 5;RPUSH log c;TTL log",
		"MULTI;RENAME log old;EXEC;LLEN old;" + limiter + "l;" + limiter + "l;TTL l",
	}
	line := write + ";" + strings.Join(middles, ";"+write+";") + ";" + write + ";LRANGE log 0 -1;LRANGE old 0 -1;MGET n x {t}1;TTL x;TTL l"
	run := func(send func(p *portClient) []string) (got []string, counts map[string]uint64) {
		gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
			connect := portOf(t, c.Member(0))
			p, events, messages := connect(), connect(), connect()
			p.ask("CONFIG SET notify-keyspace-events KA")
			events.ask("PSUBSCRIBE __keyspace@0__:*")
			messages.ask("SUBSCRIBE c")
			got = append(send(p), strings.Join(messages.pushes(), ";"), events.keyspaceEvents(), p.ask("INFO errorstats"))
			ran := c.Member(0).Host().PortCounts()
			counts = map[string]uint64{"transactions": ran.Leader.Load() + ran.Single.Load() + ran.Across.Load(), "across": ran.Across.Load()}
			for key, r := range c.Member(0).Node().Monitor().Requests.Read() {
				for result, n := range r.Results {
					counts[key.Op+" "+result] += n
				}
			}
		}, smallGrid)
		return got, counts
	}
	want, wantCounts := run(func(p *portClient) (replies []string) {
		for command := range strings.SplitSeq(line, ";") {
			replies = append(replies, p.ask(command))
		}
		return strings.Split(strings.Join(replies, ";"), ";")
	})
	got, counts := run(func(p *portClient) []string { return strings.Split(p.ask(line), ";") })
	if !slices.Equal(got, want) || !maps.Equal(counts, wantCounts) {
		t.Errorf("pipelined:\n%q\n%v\none by one:\n%q\n%v", got, counts, want, wantCounts)
	}
}

// Later transactions of a shared commit keep the expiry of a key, and do not begin it anew.
func TestSharedCommitsKeepAnExpiry(t *testing.T) {
	eachLayout(t, func(_ *testing.T, ports []func() *portClient, _ *grid.Grid) {
		p := ports[0]()
		p.ask(limiter + "a")
		end, _ := strconv.Atoi(p.ask("PEXPIRETIME a"))
		for range 50 {
			p.ask(repeated(4, limiter+"a"))
		}
		if now, _ := strconv.Atoi(p.ask("PEXPIRETIME a")); now < end-5 || now > end+5 {
			p.t.Errorf("the expiry has moved by %d ms", now-end)
		}
	})
}

// A command or a call without the right is refused in its place, and its neighbours commit.
func TestRightsInASharedCommit(t *testing.T) {
	g, connect := closedDoor(t)
	ann := connect()
	ann("AUTH " + accesstest.Add(t, g, "ann", "write:default:a*"))
	got := ann(strings.Join([]string{limiter + "a", limiter + "b", limiter + "a", "INCR b", limiter + "a", "MULTI;INCR a;INCR b;EXEC", limiter + "a"}, ";"))
	var firstWords []string
	for line := range strings.Lines(got) {
		firstWords = append(firstWords, strings.Fields(line)[0])
	}
	if want := ":1 -NOPERM :2 -NOPERM :3 +OK +QUEUED -NOPERM -EXECABORT :4"; strings.Join(firstWords, " ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

// drawInPipelines lets clients on all ports send pipelines that draw numbers from one list, beside single scripts. It
// checks that no number is drawn twice, and returns how many were drawn and how many outcomes are unknown.
func drawInPipelines(t *testing.T, ports []func() *portClient, midway func()) (drawn, unknown int) {
	const draw = `EVAL "redis.call('incr', KEYS[2]) return redis.call('rpush', KEYS[1], 'x')" 2 list `
	var mu sync.Mutex
	var wg sync.WaitGroup
	seen := map[int]bool{}
	for client := range 9 {
		p := ports[client%len(ports)]()
		wg.Go(func() {
			for round := range 6 {
				if client == 0 && round == 2 {
					wg.Go(midway)
				}
				replies, last := p.ask(repeated(1+client, draw+"count")), 0
				mu.Lock()
				for reply := range strings.SplitSeq(replies, ";") {
					switch n, err := strconv.Atoi(reply); {
					case strings.HasPrefix(reply, "-INDETERMINATE"):
						unknown++
					case err != nil:
					case seen[n] || n < last:
						t.Errorf("%d is drawn twice or out of order: %s", n, replies)
					default:
						seen[n], last = true, n
					}
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return len(seen), unknown
}

// Pipelines of many connections at the same keys all commit, each script once and in the order of its pipeline.
func TestContendedPipelines(t *testing.T) {
	eachLayout(t, func(t *testing.T, ports []func() *portClient, _ *grid.Grid) {
		if drawn, _ := drawInPipelines(t, ports, func() {}); drawn != 270 {
			t.Errorf("%d numbers are drawn", drawn)
		}
		ports[0]().expect("LLEN list;GET count", `270;"270"`)
	})
}

// If the outcome of a shared commit is unknown, none of its scripts runs again.
func TestAnUnknownSharedCommit(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		leader := c.Leader("a")
		p := portOf(t, c.Member(leader))()
		p.expect("SET a 0", `\+OK`)
		c.Isolate(leader)
		p.expect("MULTI;SET a 1;EXEC;SET a 2;"+`EVAL "return redis.call('set', 'a', 3)" 0`, `\+OK;\+QUEUED(;-INDETERMINATE [^;]*(; [^;]*)?){3}`)
		c.Heal()
		c.Ready()
		p.expect("GET a", `"[03]"`)
	}, smallGrid)
}

// A change of leader in the middle of contended pipelines applies no script twice or in part.
func TestPipelinesOutliveALeader(t *testing.T) {
	_, slow := slowLinks()
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		leader := c.Leader("list")
		ports := []func() *portClient{portOf(t, c.Member((leader+1)%3)), portOf(t, c.Member((leader+2)%3))}
		drawn, unknown := drawInPipelines(t, ports, func() { time.Sleep(3 * time.Millisecond); c.Kill(leader) })
		p := ports[0]()
		n, _ := strconv.Atoi(p.ask("LLEN list"))
		if p.expect("GET count", fmt.Sprintf(`"%d"`, n)); n < drawn || n > drawn+unknown || drawn < 200 {
			t.Errorf("%d scripts have taken effect; %d were acknowledged, and %d are unknown", n, drawn, unknown)
		}
	}, smallGrid, slow)
}

// BenchmarkPipelinedScripts times a pipeline of 16 calls of a limiter on one member.
func BenchmarkPipelinedScripts(b *testing.B) {
	const scripts = 16
	_, address := startCommands(b, CommandsConfig{})
	p, pipeline := dialPeer(b, address), []byte(strings.Repeat(limiter+"a\r\n", scripts))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := p.Write(pipeline); err != nil {
			b.Fatal(err)
		}
		for range scripts {
			if reply, err := showReply(p.r); err != nil || reply[0] == '-' {
				b.Fatal(reply, err)
			}
		}
	}
}
