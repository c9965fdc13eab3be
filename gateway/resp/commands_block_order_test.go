package resp

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

const pushScript = `EVAL "return redis.call('rpush',KEYS[1],'x')" 1 `

// blockedScenes are clients that block one after the other, and a pipeline of another client. Their keys are distinct.
var blockedScenes = []struct {
	waits          []string
	pipeline       string
	served, wanted string // the replies of the waiters, and those of the pipeline
}{
	{[]string{"BLPOP a 9"}, "RPUSH a x;DEL a", `["a" "x"]`, "1;0"},
	{[]string{"BLPOP b 9"}, "RPUSH b x y;LPOP b;LLEN b", `["b" "x"]`, `2;"y";0`},
	{[]string{"BLPOP c 9"}, "LPUSH c x;LPUSH c y;BLPOP c 9", `["c" "x"]`, `1;1;["c" "y"]`},
	{[]string{"BLPOP d 9", "BLPOP d 9", "BLPOP d d 9"}, "RPUSH d 0 1 2;EXISTS d", `["d" "0"];["d" "1"];["d" "2"]`, "3;0"},
	{[]string{"BRPOP e 9", "BLMPOP 9 1 e LEFT COUNT 2", "BLMOVE e e2 LEFT LEFT 9"}, "RPUSH e 0 1 2 3 4;LRANGE e 0 -1", `["e" "4"];["e" ["0" "1"]];"2"`, `5;["3"]`},
	{[]string{"BZPOPMIN f 9", "BZPOPMIN f 9"}, "ZADD f 2 y;ZADD f 1 x;ZCARD f", `["f" "y" "2"];["f" "x" "1"]`, "1;1;0"},
	{[]string{"BZPOPMIN g 9", "BLPOP g 9"}, "RPUSH g x;ZADD g 1 y;SET g text", `["g" "y" "1"];["g" "x"]`, "1;1;+OK"},
	{[]string{"BLPOP h 9", "BLPOP h h2 9"}, "MULTI;RPUSH h x;RPUSH h2 y;EXEC;DEL h h2", `["h" "x"];["h2" "y"]`, "+OK;+QUEUED;+QUEUED;[1 1];0"},
	{[]string{"BLPOP i 9"}, "MULTI;RPUSH i x;EXEC;MULTI;DEL i;EXEC", `["i" "x"]`, "+OK;+QUEUED;[1];+OK;+QUEUED;[0]"},
	{[]string{"BLPOP j 9"}, pushScript + "j;DEL j", `["j" "x"]`, "1;0"},
	{[]string{"BLPOP k 9"}, pushScript + `k;EVAL "return redis.call('del',KEYS[1])" 1 k`, `["k" "x"]`, "1;0"},
	{[]string{"BLPOP l 9"}, "RPUSH l2 x;RENAME l2 l;DEL l", `["l" "x"]`, "1;+OK;0"},
	{[]string{"XREAD BLOCK 9000 STREAMS m $", "XREAD BLOCK 9000 STREAMS m $"}, "XADD m 1 f v;DEL m", `[["m" [["1-0" ["f" "v"]]]]];[["m" [["1-0" ["f" "v"]]]]]`, `"1-0";1`},
	{nil, "XGROUP CREATE n g $ MKSTREAM", "", "+OK"},
	{
		[]string{"XREADGROUP GROUP g one BLOCK 9000 STREAMS n >", "XREADGROUP GROUP g two BLOCK 9000 STREAMS n >"},
		"XADD n MAXLEN 1 1 f v;XADD n MAXLEN 1 2 f v;DEL n", `[["n" [["1-0" ["f" "v"]]]]];[["n" [["2-0" ["f" "v"]]]]]`, `"1-0";"2-0";1`,
	},
	{[]string{"BRPOP p1 p2 p3 9"}, "MULTI;RPUSH p1 x;RPUSH p2 y;RPUSH p3 z;EXEC", `["p1" "x"]`, "+OK;+QUEUED;+QUEUED;+QUEUED;[1 1 1]"},
	{[]string{"BZMPOP 9 2 q1 q2 MIN"}, "MULTI;ZADD q1 1 x;ZADD q2 1 y;EXEC", `["q1" [["x" "1"]]]`, "+OK;+QUEUED;+QUEUED;[1 1]"},
	{
		[]string{"BLPOP r1 9", "BLPOP r1 r2 9", "BLPOP r1 r2 9"},
		"MULTI;RPUSH r1 x y;RPUSH r2 z;EXEC", `["r1" "x"];["r1" "y"];["r2" "z"]`, "+OK;+QUEUED;+QUEUED;[2 1]",
	},
	{[]string{"BLPOP o 9"}, "RPUSH o x;FLUSHDB", `["o" "x"]`, "1;+OK"},
}

// playBlockedScenes checks blockedScenes at one port. connect opens a connection to it.
func playBlockedScenes(t *testing.T, connect func() *portClient, send func(p *portClient, line string) string) {
	t.Helper()
	writer := connect()
	for _, scene := range blockedScenes {
		var waiters []*portClient
		for _, line := range scene.waits {
			p := connect()
			accesstest.Must(t, p.send(strings.Fields(line)...))
			waiters = append(waiters, p)
			for !strings.Contains(writer.ask("INFO clients"), fmt.Sprintf(`blocked_clients:%d\r`, len(waiters))) {
				time.Sleep(time.Millisecond)
			}
		}
		got := send(writer, scene.pipeline)
		var served []string
		for _, p := range waiters {
			reply, err := showReply(p.r)
			accesstest.Must(t, err)
			served = append(served, reply)
		}
		if got != scene.wanted || strings.Join(served, ";") != scene.served {
			t.Errorf("%s: %s, and the waiters got %s; want %s and %s", scene.pipeline, got, served, scene.wanted, scene.served)
		}
	}
}

// The blocked clients of a member are served oldest first, and before the later commands on their keys. That holds on
// leaders and followers, in a pipeline, and if each command comes on a connection of its own.
func TestBlockedClientsComeFirst(t *testing.T) {
	_, slow := slowLinks()
	for _, groups := range []int{1, 3} {
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			for member := range 3 {
				connect := portOf(t, c.Member(member))
				playBlockedScenes(t, connect, (*portClient).ask)
				playBlockedScenes(t, connect, func(p *portClient, line string) string {
					if strings.Contains(line, "MULTI") {
						return p.ask(line)
					}
					var replies []string
					for command := range strings.SplitSeq(line, ";") {
						replies = append(replies, connect().ask(command))
					}
					return strings.Join(replies, ";")
				})
			}
		}, slow, func(c *grid.Config) { c.Partitions, c.Groups = 6, groups })
	}
}

// Redis and a member give the same replies in those scenes.
func TestBlockedClientsAgainstRedis(t *testing.T) {
	_, member := startCommands(t, CommandsConfig{})
	for _, address := range []string{startRedis(t), member} {
		playBlockedScenes(t, func() *portClient { return &portClient{dialPeer(t, address), t, map[*Spec]bool{}} }, (*portClient).ask)
	}
}

// Idle workers do not split the pipeline of a producer, nor delay its reply. The oldest still gets the first element.
func TestProducersKeepTheirBatches(t *testing.T) {
	const roundTrip = 2 * time.Millisecond
	_, slow := slowLinks()
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		connect := portOf(t, c.Member(c.Leader("q")))
		producer, first, second := connect(), connect().block("BRPOP q 0"), connect().block("BRPOP q 0")
		producer.ask("SET warm 1")
		began := time.Now()
		if producer.ask("LPUSH q a;LPUSH q b;" + repeated(100, "LPUSH q #")); time.Since(began) >= 2*roundTrip {
			t.Errorf("the pushes took %v, and a commit takes %v", time.Since(began), roundTrip)
		}
		first(`["q" "a"]`)
		second(`["q" "b"]`)
	}, slow, smallGrid)
}

// A waiter whose try hangs delays the next one by MaxTurnTime, and a whole pipeline by at most MaxRoundWait.
func TestAHangingWaiterIsPassed(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		h := NewCommands(CommandsConfig{Grid: c.Member(0), Logger: quiet()})
		connect := serveInMemory(t, h)
		def, err := h.grid.Describe(t.Context(), grid.DefaultSpace)
		accesstest.Must(t, err)
		hang := func(key string, waiters int) {
			for range waiters { // they never take their turns
				t.Cleanup(h.blocked.waiters.Join(def.ID, [][]byte{[]byte(key)}, structop.Demand{Kind: structure.List}).Leave)
			}
		}
		hang("a", 1)
		expect, began := connect().block("BLPOP a 0"), time.Now()
		connect().expect("RPUSH a x;LLEN a", "1;0")
		if expect(`["a" "x"]`); time.Since(began).Round(100*time.Millisecond) > 2*structop.MaxTurnTime {
			t.Errorf("the second waiter was served after %v", time.Since(began))
		}
		hang("b", 20)
		began = time.Now()
		if connect().expect("RPUSH b x;LLEN b;LLEN b;LLEN b", "1;1;1;1"); time.Since(began).Round(100*time.Millisecond) != structop.MaxRoundWait {
			t.Errorf("the pipeline took %v", time.Since(began))
		}
	}, smallGrid)
}

// A consumer learns at once that its stream is gone, at whichever moment of the start of its wait that happens.
func TestStreamThatGoesAsAWaitBegins(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		const delay = 10 * time.Millisecond
		reader, other := portOf(t, c.Dial())(), portOf(t, c.Member(0))()
		c.Slow(0, delay)
		for after := delay / 2; after < 10*delay; after += delay {
			other.expect("XGROUP CREATE s g $ MKSTREAM", `\+OK`)
			accesstest.Must(t, reader.send(strings.Fields("XREADGROUP GROUP g a BLOCK 8000 STREAMS s >")...))
			time.Sleep(after)
			other.expect("DEL s", "1")
			began := time.Now()
			reply, err := showReply(reader.r)
			if took := time.Since(began); !strings.HasPrefix(reply, "-NOGROUP") && !strings.HasPrefix(reply, "-UNBLOCKED") || took > 20*delay {
				t.Errorf("deleted after %v: %s, %v after %v", after, reply, err, took)
			}
		}
	}, smallGrid)
}

// A blocked client that closes its side gets no reply. One whose member shuts down is told so.
func TestRepliesAtTheEndOfAConnection(t *testing.T) {
	h, address := startCommands(t, CommandsConfig{})
	closing, staying := dialPeer(t, address), dialPeer(t, address)
	send(t, closing, "PING\r\nBZPOPMIN marker 0\r\nPING\r\n")
	accesstest.Must(t, closing.Conn.(*net.TCPConn).CloseWrite())
	if got, err := io.ReadAll(closing.r); string(got) != "+PONG\r\n" || err != nil {
		t.Errorf("after closing: %q, %v", got, err)
	}
	if got := staying.typed(t, "PING\r\nBZPOPMIN marker 0"); got != "+PONG" { // it is written when the wait begins
		t.Fatal(got)
	}
	accesstest.Must(t, h.server.Load().Drain(t.Context()))
	if got, err := showReply(staying.r); got != "-"+textUnblocked {
		t.Errorf("after a drain: %s, %v", got, err)
	}
}
