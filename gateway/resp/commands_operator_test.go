package resp

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

var monitorLineHead = regexp.MustCompile(`^\+\d+\.\d{6} \[(\d+) \S+\]`)

// monitorLines makes a client send a last command, and returns the lines that a monitor has got before it. Of the start
// of a line, only the database is left.
func monitorLines(t *testing.T, watcher, client *portClient) (lines []string) {
	t.Helper()
	client.ask("ECHO end")
	for {
		line, err := showReply(watcher.r)
		if accesstest.Must(t, err); strings.HasSuffix(line, `"ECHO" "end"`) {
			return lines
		}
		lines = append(lines, monitorLineHead.ReplaceAllString(line, "$1"))
	}
}

// compareTranscripts runs a dialogue with redis-server and with a member, and compares what it returns.
func compareTranscripts(t *testing.T, dialogue func(connect func() *portClient) []string) {
	t.Helper()
	run := func(address string) string {
		return strings.Join(dialogue(func() *portClient { return &portClient{dialPeer(t, address), t, map[*Spec]bool{}} }), "\n")
	}
	_, member := startCommands(t, CommandsConfig{})
	if want, got := run(startRedis(t)), run(member); got != want || got == "" {
		t.Errorf("got\n%s\nRedis answers\n%s", got, want)
	}
}

// A monitor gets the lines that it gets from Redis, in both protocols, until RESET.
func TestMonitorAgainstRedis(t *testing.T) {
	compareTranscripts(t, func(connect func() *portClient) (lines []string) {
		for _, hello := range []string{"HELLO 2", "HELLO 3"} {
			watcher, p := connect(), connect()
			watcher.ask(hello)
			lines = append(lines, watcher.ask("MONITOR"))
			for _, line := range []string{
				`SET a "x y\n\r\t\a\b\"\\\x00\xff~";get a;INCR a;GET;NOPE 1`, "AUTH ann secret", "CONFIG GET port;CLIENT LIST",
				"SELECT 2;MULTI;SET a 1;SELECT 3;GET a", "EXEC", "MULTI;SET a 1;DISCARD", "SELECT 0",
				"MULTI;SET b 1;EXEC;GET b;MULTI;DEL b;EXEC", "EVAL return(1) 0", "BLPOP l 0.01", "PUBLISH c m",
			} {
				p.ask(line)
			}
			lines = append(lines, monitorLines(t, watcher, p)...)
			if !strings.Contains(p.ask("CLIENT LIST"), "flags=O") {
				t.Error("CLIENT LIST shows no monitor")
			}
			lines = append(lines, watcher.ask("RESET"), p.ask("PING"), watcher.ask("ECHO quiet"))
		}
		return lines
	})
}

// Only operators may monitor. They see no passwords, and only those arguments that they may read. One that loses the
// right is disconnected before the next line.
func TestSweepOfMonitors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := accesstest.Open(t, grid.Config{Logger: quiet()})
		connect, tally := portOf(t, g), accesstest.Tally(t)
		for _, role := range accesstest.Roles() {
			p := connect()
			role.Enter(t, g, func(token string) { p.ask("AUTH " + token) })
			reply := p.ask("MONITOR")
			tally(&role, "MONITOR: "+reply, role.May(access.Operate, 0), reply == "+OK")
			p.Close()
		}
		root, token := connect(), accesstest.Add(t, g, "root", "admin")
		root.ask("AUTH " + token)
		for i, x := range [][2]string{
			{"operate", ""},
			{"operate read:default:mine:*", "SET mine:a"},
			{"operate read:default subscribe:c", "SET mine:a,MSET mine:a,KEYS *,EVAL return(1),PUBLISH c"},
			{"admin", "SET mine:a,MSET mine:a,KEYS *,EVAL return(1),PUBLISH c,SPACE.QUERY other,GET mine:a"},
		} {
			watcher := connect()
			watcher.expect("AUTH "+accesstest.Add(t, g, "watcher"+string(rune('a'+i)), x[0])+";MONITOR", `\+OK;\+OK`)
			root.ask("AUTH " + token + ";HELLO 2 AUTH default " + token + ";ACL SETUSER x >long-secret;SET mine:a 1;MSET mine:a 1 theirs 2;KEYS *;" +
				"EVAL return(1) 0;PUBLISH c m;SPACE.QUERY other;SELECT 1;GET mine:a;SELECT 0")
			var seen []string
			for _, line := range monitorLines(t, watcher, root) {
				if strings.Contains(line, token) || strings.Contains(line, "secret") {
					t.Errorf("a password is shown: %s", line)
				}
				if words := strings.Fields(strings.ReplaceAll(line, `"`, "")); !strings.Contains(line, "(redacted)") && words[1] != "SELECT" {
					seen = append(seen, words[1]+" "+words[2])
				}
			}
			if got := strings.Join(seen, ","); got != x[1] {
				t.Errorf("with %s, these are shown: %s, want %s", x[0], got, x[1])
			}
			watcher.Close()
		}
		watcher := connect()
		watcher.expect("AUTH "+accesstest.Add(t, g, "former", "operate read:default")+";MONITOR", `\+OK;\+OK`)
		accesstest.Revoke(t, g, "former", "operate")
		root.ask("GET a")
		if line, err := showReply(watcher.r); err == nil {
			t.Errorf("after the revocation: %s", line)
		}
	})
}

// A line is cut at its limit, a monitor that does not read is disconnected without holding up others, and none is left
// behind.
func TestLimitsOfAMonitor(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		h := NewCommands(CommandsConfig{Grid: c.Member(0), Logger: quiet()})
		connect, large := serveInMemory(t, h), strings.Repeat("x", maxMonitorArgBytes)
		watcher, p := connect(), connect()
		watcher.ask("MONITOR")
		_, err := p.call("MSET", "a", large, "b", "1")
		accesstest.Must(t, err)
		if got := monitorLines(t, watcher, p); len(got) != 1 || !strings.HasSuffix(got[0], `x... (11 more bytes)" "... (2 more arguments)"`) {
			t.Errorf("the lines end with %q", got[0][len(got[0])-80:])
		}
		began := time.Now()
		for range 4 * maxPushBytes / len(large) {
			_, err := p.call("ECHO", large)
			accesstest.Must(t, err)
		}
		if time.Since(began) > time.Second {
			t.Errorf("the client was held up for %v", time.Since(began))
		}
		c.Await("the monitor is gone", func() bool { return !h.monitored() })
		p.expect("INFO stats", `.*client_output_buffer_limit_disconnections:1\\r.*`)
	}, smallGrid)
}

// CLIENT REPLY leaves out the replies that Redis leaves out. The commands still run.
func TestClientReplyAgainstRedis(t *testing.T) {
	compareTranscripts(t, func(connect func() *portClient) (replies []string) {
		for _, line := range []string{
			"SET a 1;CLIENT REPLY OFF;INCR a;NOPE;GET a;CLIENT REPLY SKIP;INCR a;INCR a;CLIENT REPLY ON;GET a",
			"INCR a;CLIENT REPLY SKIP;INCR a;INCR a;CLIENT REPLY SKIP;NOPE;CLIENT REPLY SKIP;CLIENT REPLY SKIP;INCR a;INCR a",
			"CLIENT REPLY SKIP;CLIENT REPLY ON;CLIENT REPLY MAYBE;CLIENT REPLY SKIP;CLIENT REPLY OFF;PING;PING;RESET;PING",
			"CLIENT REPLY SKIP;EVAL return(1) 0;EVAL return(2) 0;EVAL return(3) 0;CLIENT REPLY SKIP;MULTI;INCR a;EXEC",
			"CLIENT REPLY OFF;SETRANGE big 200000 x;MGET big big;BLPOP l 0.01;MULTI;INCR a;EXEC;MULTI;INCR a;EXEC;CLIENT REPLY ON;GET a;MULTI;CLIENT REPLY ON;EXEC",
		} {
			p := connect()
			send(t, p, strings.ReplaceAll(line+";QUIT;", ";", "\r\n"))
			all, err := io.ReadAll(p.r)
			accesstest.Must(t, err)
			replies = append(replies, string(all))
		}
		return replies
	})
}

// Messages arrive while replies are off, and a transaction cannot turn replies off.
func TestPushesWithoutReplies(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p, large := portOf(t, c.Member(0))(), strings.Repeat("x", 2*protocol.WriterFlush)
		p.expect("HELLO 3;MULTI;CLIENT REPLY OFF;EXEC", `.*;\[-ERR CLIENT REPLY cannot change the mode inside MULTI.*`)
		send(t, p, "CLIENT REPLY OFF\r\nSUBSCRIBE c\r\n")
		accesstest.Must(t, p.send("PUBLISH", "c", large))
		for _, want := range []string{`["subscribe" "c" 1]`, `["message" "c" "` + large + `"]`} {
			if got, err := showReply(p.r); got != want {
				t.Fatalf("%.80s, %v, want %.80s", got, err, want)
			}
		}
		p.expect("CLIENT REPLY ON;PING", `\+OK;\+PONG`)
	}, smallGrid)
}

// WAITAOF counts copies only if the grid syncs its writes before it acknowledges them.
func TestWaitForDisks(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		p.expect("WAITAOF 0 0 0;WAITAOF 0 1 10;WAITAOF 1 0 0", `\[0 0\];\[0 0\];-ERR WAITAOF cannot be used when numlocal is set.*`)
		p.expect("WAITAOF 2 0 0;WAITAOF x 0 0;WAITAOF 0 -1 0;WAITAOF 0 0 x;WAITAOF 0 0 -1",
			`-ERR numlocal is 0 or 1;-ERR value is not an integer[^;]*;-ERR value is out of range[^;]*;-ERR timeout is not[^;]*;-ERR timeout is negative`)
	}, smallGrid)
	for inMemory, want := range map[bool]string{false: `\[1 0\]`, true: `\[0 0\]`} {
		g, err := grid.Open(t.Context(), grid.Config{Name: "m1", Partitions: 1, Dir: t.TempDir(), InMemory: inMemory, Logger: quiet()})
		accesstest.Must(t, err)
		t.Cleanup(func() { g.Close() })
		_, address := startCommands(t, CommandsConfig{Grid: g})
		p := &portClient{dialPeer(t, address), t, map[*Spec]bool{}}
		p.expect("SET a 1;WAITAOF 0 1 0", `\+OK;`+want)
		p.expect("SPACE.CREATE db1 MODE eventual;SELECT 1;SET a 1;WAITAOF 0 0 0", `.*;`+want)
	}
}

// Hits, misses and expired keys are counted as Redis counts them, on every route that a read can take.
func TestKeyspaceStatisticsAgainstRedis(t *testing.T) {
	counts := regexp.MustCompile(`(keyspace_hits|keyspace_misses|expired_keys|acl_access_denied_auth):[1-9]\d*`)
	compareTranscripts(t, func(connect func() *portClient) (lines []string) {
		p := connect()
		p.ask("SET s 1;HSET h f 1;RPUSH l 1;SADD set 1;ZADD z 1 a;XADD x 1 f v")
		for _, line := range []string{
			"GET s;GET none;GET l", "MGET s none s h", "EXISTS s none h", "TTL s;TYPE none;STRLEN s;GETRANGE none 0 1;GETBIT s 1;BITCOUNT none",
			"HGET h f;HGET h g;HGET none f;HGETALL h;HGETALL none", "HMGET h f g;HEXISTS none f;HLEN h;HKEYS h;HVALS none",
			"LRANGE l 0 -1;LLEN none;LINDEX none 0;LRANGE s 0 1", "SISMEMBER set 2;SMEMBERS none;ZSCORE z b;ZRANGE none 0 1;XLEN x;XRANGE none - +",
			"SET s 2;INCR s;DEL none;RPUSH l 2;HSET h f 2;EXPIRE none 1;LPOP none", "SELECT 5;GET s;LRANGE l 0 1;SELECT 0",
			"MULTI;GET s;GET {s}none;INCR s;EXEC", "MULTI;GET s;GET none;HGET h f;EXEC", "MULTI;GET s;GET none;SET other 1;LLEN l;EXEC",
			"MULTI;GET s;SET a 1;EXEC;GET none;MULTI;GET none;SET b 1;EXEC", `EVAL "redis.call('get','s') redis.call('get','none')" 0`,
			`EVAL "redis.call('get',KEYS[1]) redis.call('hget',KEYS[2],'f')" 2 s {s}none`,
		} {
			p.ask("CONFIG RESETSTAT")
			p.ask(line)
			lines = append(lines, line+": "+strings.Join(counts.FindAllString(p.ask("INFO stats"), -1), " "))
		}
		return lines
	})
}

// Every member counts the keys that expire on its replicas, and the rates follow the traffic.
func TestExpiredKeysAndRates(t *testing.T) {
	for _, groups := range []int{1, 3} {
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			p, other := portOf(t, c.Member(0))(), portOf(t, c.Member(1))()
			time.Sleep(time.Minute)
			p.ask("INFO stats")
			p.ask(repeated(97, "SET k# 1 PX 100") + ";SET stays 1;DEL k0")
			time.Sleep(9900 * time.Millisecond)
			p.expect("INFO stats", `.*instantaneous_ops_per_sec:(9|10)\\r.*expired_keys:96\\r.*`)
			other.expect("AUTH ann wrong;INFO stats", `.*expired_keys:96\\r.*acl_access_denied_auth:1\\r.*`)
			other.expect("CONFIG RESETSTAT;INFO stats", `.*expired_keys:0\\r.*acl_access_denied_auth:0\\r.*`)
		}, func(c *grid.Config) { c.Partitions, c.Groups = 6, groups })
	}
}

// LATENCY has the commands that have reached the threshold, one sample for each second, and INFO has their percentiles.
func TestLatencyHistory(t *testing.T) {
	p := newSteppedPort(t, 5*time.Millisecond)
	p.expect("PING;LATENCY LATEST", `^\[\]$`)
	p.expect("CONFIG SET latency-monitor-threshold 6;PING;LATENCY LATEST", `^\[\]$`)
	p.expect("CONFIG SET latency-monitor-threshold 5;PING;LATENCY LATEST", `^\[\["command" \d+ 5 5\]\]$`)
	p.expect("LATENCY HISTORY command", `^\[\[\d+ 5\]`)
	p.expect("LATENCY HISTORY fork", `^\[\]$`)
	p.expect("CONFIG SET latency-monitor-threshold 0;LATENCY RESET fork", `^0$`)
	p.expect("LATENCY RESET", `^1$`)
	p.expect("LATENCY LATEST", `^\[\]$`)
	p.expect("INFO latencystats", `latency_percentiles_usec_ping:p50=8\d{3}\.000,p99=8\d{3}\.000,p99\.9=8\d{3}\.000`)

	var l latencyHistory
	for i := range 2 * (maxLatencySamples + 1) {
		l.add(time.Unix(int64(i/2), 0), time.Duration(1000-i)*time.Millisecond)
	}
	if samples, longest := l.read(); len(samples) != maxLatencySamples || samples[0] != (latencySample{1, 998}) || longest != 1000 {
		t.Errorf("%d samples from %v on, and the longest took %d ms", len(samples), samples[0], longest)
	}
}
