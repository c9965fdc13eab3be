package resp

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
)

// prepareWrite prepares a two-phase commit that sets a key, and returns the function that commits it.
// Until then the key is locked.
func prepareWrite(t *testing.T, g *grid.Grid, key, value string) (commit func()) {
	t.Helper()
	def, err := g.Describe(t.Context(), grid.DefaultSpace)
	if err != nil {
		t.Fatal(err)
	}
	p, id := space.PartitionOf([]byte(key), g.Partitions()), space.TxnID{Session: 1, Number: uint64(time.Now().UnixNano())}
	do := func(ops ...space.Op) {
		c := &cluster.Call{Partition: p, Ops: ops}
		if g.Router().Do(t.Context(), []*cluster.Call{c}); c.Err != nil || c.Reply.Err() != nil {
			t.Errorf("a step of the transaction: %v, %v", c.Err, c.Reply.Err())
		}
	}
	write := setOp([]byte(key), []byte(value))
	write.Space = def.ID
	do(space.Op{Code: space.OpPrepare, Txn: id, Home: p, Target: 1 << 60, Lease: time.Minute}, write)
	return func() { do(space.Op{Code: space.OpFinish, Txn: id, Flags: space.FlagCommit}) }
}

// pipeline sends lines of words in one write, and returns a function that reads all replies.
func (p *peer) pipeline(t *testing.T, lines ...string) (replies func() []string) {
	t.Helper()
	var b strings.Builder
	for _, line := range lines {
		words := strings.Fields(line)
		fmt.Fprintf(&b, "*%d\r\n", len(words))
		for _, w := range words {
			fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(w), w)
		}
	}
	go p.Write([]byte(b.String())) // the member may reply before it has read all
	return func() (all []string) {
		t.Helper()
		for range lines {
			reply, err := showReply(p.r)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, reply)
		}
		return all
	}
}

// While {a}x is locked, a command changes nothing that it must not change before {a}x. Afterwards
// it answers as if it had come after the transaction, which sets {a}x to 10.
func TestCommandsThatMeetALock(t *testing.T) {
	for _, x := range []struct {
		name     string
		commands []string
		during   string // {a}w and {a}y while the lock is held
		replies  string
	}{
		{"MULTI", []string{"MULTI", "INCR {a}w", "DECR {a}x", "INCR {a}y", "EXEC"}, `["0" "0"]`, "+OK +QUEUED +QUEUED +QUEUED [1 9 1]"},
		{"MSET in MULTI", []string{"MULTI", "MSET {a}w 1 {a}x 1 {a}y 1", "GET {a}none", "EXEC"}, `["0" "0"]`, "+OK +QUEUED +QUEUED [+OK nil]"},
		{"MULTI that reads", []string{"MULTI", "GET {a}x", "INCR {a}y", "EXEC"}, `["0" "0"]`, `+OK +QUEUED +QUEUED ["10" 1]`},
		{"WATCH", []string{"WATCH {a}w", "MULTI", "INCR {a}w", "DEL {a}none", "DECR {a}x", "EXEC"}, `["0" "0"]`, "+OK +OK +QUEUED +QUEUED +QUEUED [1 0 9]"},
		{"MSET", []string{"MSET {a}w 1 {a}x 1 {a}y 1"}, `["0" "0"]`, "+OK"},
		{"MSET in a pipeline", []string{"INCR {a}w", "MSET {a}y 1 {a}x 1", "GET {a}x"}, `["1" "0"]`, `1 +OK "1"`},
		{"DEL", []string{"DEL {a}w {a}x {a}y"}, `["0" "0"]`, "3"},
		{"own write", []string{"SET {a}x 794", "GET {a}x"}, `["0" "0"]`, `+OK "794"`},
		{"own removal", []string{"DEL {a}x", "EXISTS {a}x"}, `["0" "0"]`, "1 0"},
		{"order of writes", []string{"INCR {a}w", "INCR {a}x", "INCR {a}y", "INCR {a}x"}, `["1" "0"]`, "1 11 1 12"},
	} {
		for _, members := range []int{1, 3} {
			t.Run(fmt.Sprint(x.name, "/", members), func(t *testing.T) {
				gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
					p, other := dialInMemory(t, c.Member(members-1)), dialInMemory(t, c.Member(0))
					p.check(t, "+OK", "MSET", "{a}w", "0", "{a}x", "0", "{a}y", "0")
					commit := prepareWrite(t, c.Member(0), "{a}x", "10")
					replies := p.pipeline(t, x.commands...)
					time.Sleep(time.Second)
					synctest.Wait()
					other.check(t, x.during, "MGET", "{a}w", "{a}y")
					commit()
					if got := strings.Join(replies(), " "); got != x.replies {
						t.Errorf("the replies are %s, want %s", got, x.replies)
					}
				}, gridtest.WithConfig(func(c *grid.Config) { c.Partitions, c.Groups = 4, 1 }))
			})
		}
	}
}

// A lock that outlasts the request fails a MULTI as a whole, with one error.
func TestExecBehindALockThatStays(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := dialInMemory(t, c.Member(0))
		prepareWrite(t, c.Member(0), "{a}x", "10")
		replies := p.pipeline(t, "MULTI", "INCR {a}y", "INCR {a}x", "EXEC")()
		if got := replies[3]; got != "-"+textUnavailable {
			t.Errorf("EXEC: %s", got)
		}
		p.check(t, "nil", "GET", "{a}y")
	})
}

// A MULTI with a command whose database cannot be looked up has no effect, and says so.
func TestExecWhileADatabaseCannotBeLookedUp(t *testing.T) {
	gridtest.Run(t, 2, func(t *testing.T, c *gridtest.Cluster) {
		p := dialInMemory(t, c.Member(0))
		key := 0
		for c.Leader(strconv.Itoa(key)) != 0 {
			key++
		}
		k := strconv.Itoa(key)
		p.check(t, "+OK", "SET", k, "0")
		c.Isolate(1)
		for _, second := range []string{"INCR ", "GETDEL "} { // one command; an overlay
			replies := p.pipeline(t, "MULTI", "INCR "+k, "SELECT 5", second+k, "SELECT 0", "EXEC")()
			if got := replies[5]; got != "-"+textUnavailable {
				t.Errorf("EXEC with %s: %s", second, got)
			}
			p.check(t, `"0"`, "GET", k)
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.Copies, c.Groups = 1, 2 }))
}
