package resp

import (
	"bufio"
	"bytes"
	"io"
	"math"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// The statistics, the slow log and their errors are those of Redis, apart from times and addresses.
func TestStatisticsAgainstRedis(t *testing.T) {
	_, member := startCommands(t, CommandsConfig{})
	varying := regexp.MustCompile(`usec=\d+,usec_per_call=\d+\.\d\d|\[\d+ \d+ \d+ \[|127\.0\.0\.1:\d+|"histogram_usec" \[\d+ 1\]`)
	transcript := func(address string) (replies []string) {
		p := &portClient{dialPeer(t, address), t, map[*Spec]bool{}}
		run := func(lines ...string) {
			for _, line := range lines {
				p.ask(line)
			}
		}
		record := func(lines ...string) {
			for _, line := range lines {
				parts := strings.Split(varying.ReplaceAllString(p.ask(line), "_"), `\r\n`)
				slices.Sort(parts)
				replies = append(replies, line+": "+strings.Join(parts, " "))
			}
		}
		run("CLIENT SETNAME ann", "GET", "CONFIG RESETSTAT", "SET a x;GET a;INCR a;GET;NOPE;LPUSH a 1;RENAME a b;PING", "BLPOP l 0.001", "CLIENT ID x",
			"MULTI", "SET a x", "INCR a", "SELECT 99", "EXEC", // one partition
			"MULTI", "SET c x", "INCR c", "DEL d", "SELECT 99", "EXEC", // several
			"MULTI", "GET a", "HGET c f", "EXEC", // reads only
			"MULTI;SET e 1;EXEC;GET e;MULTI;INCR c;EXEC", // a shared commit
			"MULTI;APPEND a x;DISCARD", "WATCH a;SET a y;MULTI;APPEND a x;EXEC", "EXEC", "EVAL return(1) 0", "EVAL error() 0")
		record("INFO commandstats", "INFO errorstats", "LATENCY HISTOGRAM PING nope", "LATENCY HISTOGRAM client config",
			"CONFIG GET slowlog-max-len", "CONFIG GET slowlog-log-slower-than", "SLOWLOG GET -2", "SLOWLOG GET x", "SLOWLOG GET 1 2",
			"CONFIG SET slowlog-max-len -1", "CONFIG SET slowlog-max-len x", "CONFIG SET slowlog-max-len 1 slowlog-log-slower-than -2",
			"CONFIG GET slowlog-max-len", "CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 5", "SLOWLOG RESET")
		run("SET a "+strings.Repeat("v", 200)+";GET a", "DEL"+strings.Repeat(" k", 40), "AUTH ann secret", "GET", "NOPE secret")
		record("SLOWLOG GET -1", "SLOWLOG LEN", "SLOWLOG GET 1", "SLOWLOG GET 0", "CONFIG RESETSTAT", "INFO commandstats", "INFO errorstats")
		return replies
	}
	want := transcript(startRedis(t))
	for i, got := range transcript(member) {
		if got != want[i] {
			t.Errorf("got  %s\nwant %s", got, want[i])
		}
	}
}

// steppedPort serves pipelines without a network, on a clock that advances by step whenever it is read.
type steppedPort struct {
	*Commands
	t        *testing.T
	session  *Session
	replies  bytes.Buffer
	readings int
}

func newSteppedPort(t *testing.T, step time.Duration) *steppedPort {
	p := &steppedPort{Commands: NewCommands(CommandsConfig{Grid: openGrid(t), Logger: quiet()}), t: t}
	p.uptime = func() time.Duration {
		p.readings++
		return time.Duration(p.readings) * step
	}
	conn, _ := net.Pipe()
	p.session = newSession(7, conn, NewWriter(&p.replies), Limits{Queue: 10, QueueBytes: 1000}, time.Now())
	p.session.Authenticate("ann")
	return p
}

func pipelineOf(line string) (commands []Command) {
	for text := range strings.SplitSeq(line, ";") {
		commands = append(commands, Command{Args: bytes.Fields([]byte(text))})
	}
	return commands
}

// expect serves a pipeline, and looks for a regular expression in its last reply.
func (p *steppedPort) expect(line, want string) {
	p.t.Helper()
	commands := pipelineOf(line)
	p.Serve(p.t.Context(), p.session, commands)
	accesstest.Must(p.t, p.session.Out.Flush())
	got, r := "", bufio.NewReader(&p.replies)
	for range commands {
		got, _ = showReply(r)
	}
	if !regexp.MustCompile(want).MatchString(got) {
		p.t.Errorf("%.100s: %s, want %s", line, got, want)
	}
}

// A batch is timed as a whole. The slow log has its largest command, or all of them if each had a slow share.
func TestBatchesAreTimedTogether(t *testing.T) {
	p := newSteppedPort(t, 24*time.Millisecond)
	p.expect("GET a;SET a large;GET b;KEYS x;SLOWLOG GET FULL",
		`^\[\[1 \d+ 24000 \["KEYS" "x"\] "pipe" "" "ann" 7 1\] \[0 \d+ 24000 \["SET" "a" "large"\] "pipe" "" "ann" 7 3\]\]$`)
	p.expect("INFO commandstats", `cmdstat_get:calls=2,usec=16000,usec_per_call=8000.00,.*cmdstat_keys:calls=1,usec=24000,.*cmdstat_set:calls=1,usec=8000,`)
	p.expect("LATENCY HISTOGRAM get", `^\["get" \["calls" 2 "histogram_usec" \[33816 2\]\]\]$`)
	p.expect("GET a;GET b;SLOWLOG GET 2", `^\[\[.*\["GET" "b"\] "pipe" ""\] \[.*\["GET" "a"\] "pipe" ""\]\]$`)
	p.expect("MULTI;SET a large;GET a;EXEC;SLOWLOG GET 1 FULL", `\["SET" "a" "large"\] "pipe" "" "ann" 7 3\]\]$`)
	p.expect("CONFIG SET slowlog-log-slower-than 24001;SLOWLOG RESET;KEYS x;SLOWLOG LEN", `^0$`)
	p.expect("CONFIG SET slowlog-log-slower-than -1;KEYS x;SLOWLOG LEN", `^0$`)
	p.expect("CONFIG SET slowlog-max-len 1000000;CONFIG GET slowlog-max-len", `"4096"`)
}

// A pipeline of GETs and SETs reads the clock twice, and timing it allocates nothing, even if it is slow.
func TestTimingCostsNothingPerCommand(t *testing.T) {
	if !memorytest.Alone(t) {
		return
	}
	p := newSteppedPort(t, 20*time.Millisecond)
	p.session.Out = NewWriter(io.Discard)
	commands := pipelineOf(strings.Repeat("SET a 1;GET b;", 100) + "GET a")
	if p.Serve(t.Context(), p.session, commands); p.readings != 2 {
		t.Errorf("the clock was read %d times", p.readings)
	}
	p.slowLog.SetMaxLen(1)
	cs := p.session.State.(*connState)
	cs.acquireBuffer()
	// The count includes what the member's own goroutines allocate meanwhile, so the least of many runs is the pipeline's.
	least := math.Inf(1)
	for range 100 {
		least = min(least, testing.AllocsPerRun(1, func() {
			for _, c := range commands {
				cs.addTimed(p.statsID(c), c)
			}
			cs.recordTimed()
		}))
	}
	if least > 0 {
		t.Errorf("%v allocations", least)
	}
}

// CLIENT LIST shows the command that a client is blocked in, and the wait is not the command's time.
func TestBlockedTimeIsNotCounted(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		connect := portOf(t, c.Member(1))
		p, operator := connect(), connect()
		operator.expect("CONFIG SET slowlog-log-slower-than 5000000;SPACE.CREATE jobs;CLIENT LIST", `.*id=1 .* cmd=NULL .*id=2 .* cmd=client\|list .*`)
		for _, line := range []string{"BLPOP l 6", "XREAD BLOCK 6000 STREAMS s $", "SPACE.TAKE jobs KEY k WAIT 6000"} {
			expect := p.block(line)
			operator.expect("CLIENT LIST ID 1", `.* cmd=`+strings.ToLower(strings.Fields(line)[0])+` .*`)
			time.Sleep(6 * time.Second)
			expect("nil")
		}
		p.ask("SET a 1;GET a")
		operator.expect("CLIENT LIST ID 1;SLOWLOG LEN;INFO commandstats", `.* cmd=get .*;0;.*cmdstat_blpop:calls=1,usec=\d{1,6},.*`)
		operator.expect("CONFIG RESETSTAT", `\+OK`)
		operator.expect("INFO stats", `.*total_connections_received:0\\r\\ntotal_commands_processed:1\\r.*`)
	}, smallGrid)
}

// In a secured grid the slow log names the user, shows arguments only to operators, and never has a password.
func TestSlowLogOfASecuredGrid(t *testing.T) {
	g, connect := securedPort(t, grid.Config{})
	logIn := func(name string) func(string) string {
		ask := connect()
		for _, role := range accesstest.Roles() {
			if role.Name == name {
				role.Enter(t, g, func(token string) { ask("AUTH " + token) })
			}
		}
		return ask
	}
	admin, monitor := logIn("admin"), logIn("monitor")
	admin("CONFIG SET slowlog-log-slower-than 0;ACL SETUSER ann on >top-secret-password ~* +@all")
	connect()("AUTH ann top-secret-password;HELLO 2 AUTH ann top-secret-password;SET card 4111")
	monitor("SET card 1")
	if log := admin("SLOWLOG GET -1 FULL"); strings.Contains(log, "top-secret") || !regexp.MustCompile(`(?s)4111\r\n.{20,40}\r\nann\r\n`).MatchString(log) {
		t.Errorf("an operator sees %q", log)
	}
	if log := monitor("SLOWLOG GET -1 FULL"); strings.Contains(log, "card") || !strings.Contains(log, "\r\nSET\r\n") {
		t.Errorf("a monitor sees %q", log)
	}
	if stats := monitor("INFO commandstats"); !regexp.MustCompile(`cmdstat_set:calls=1,.*rejected_calls=1,failed_calls=0`).MatchString(stats) {
		t.Errorf("a denied SET is not rejected: %q", stats)
	}
}
