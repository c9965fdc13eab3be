package resp

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// transaction sends commands between MULTI and EXEC and returns the reply of EXEC.
func (p *peer) transaction(commands ...[]string) (string, error) {
	for _, c := range append(append([][]string{{"MULTI"}}, commands...), []string{"EXEC"}) {
		if err := p.send(c...); err != nil {
			return "", err
		}
	}
	for range len(commands) + 1 {
		if got, err := showReply(p.r); err != nil || strings.HasPrefix(got, "-") {
			return got, errors.Join(err, errors.New("not queued"))
		}
	}
	return showReply(p.r)
}

// Others see a transaction over several partitions as a whole, and none is lost.
func TestTransfersOverPartitions(t *testing.T) {
	_, address := startCommands(t, CommandsConfig{})
	const accounts, clients, transfers = 4, 4, 25
	account := func(n int) string { return "account" + strconv.Itoa(n%accounts) }
	all := []string{"MGET"}
	for n := range accounts {
		all = append(all, account(n))
	}
	// Read-only transactions take a different path from those that may write.
	besides := [][]string{{"EXISTS", account(0)}, {"SETNX", account(0), "1"}}
	sum := func(p *peer, beside int) (total int, err error) {
		reply, err := p.transaction(all, besides[beside%len(besides)])
		var balance [accounts]int
		var other int
		if err == nil {
			_, err = fmt.Sscanf(strings.ReplaceAll(reply, `"`, ""), "[[%d %d %d %d] %d]", &balance[0], &balance[1], &balance[2], &balance[3], &other)
		}
		for _, b := range balance {
			total += b
		}
		return total, err
	}
	p := dialPeer(t, address)
	p.check(t, "+OK", "MSET", account(0), "100", account(1), "100", account(2), "100", account(3), "100")
	var clientsDone sync.WaitGroup
	for n := range clients {
		p := dialPeer(t, address)
		clientsDone.Go(func() {
			for i := range transfers {
				reply, err := p.transaction([]string{"DECRBY", account(n + i), "1"}, []string{"INCRBY", account(n + i + 1), "1"})
				if err != nil || !strings.HasPrefix(reply, "[") || strings.Contains(reply, "-") {
					t.Errorf("transfer: %s, %v", reply, err)
				}
				if total, err := sum(p, i); total != 100*accounts || err != nil {
					t.Errorf("all accounts have %d, %v", total, err)
				}
			}
		})
	}
	clientsDone.Wait()
	if total, err := sum(p, 0); total != 100*accounts || err != nil {
		t.Errorf("at the end all accounts have %d, %v", total, err)
	}
}

// Whenever a member is cut off, EXEC says that all has taken effect, that nothing has, or
// that the outcome is unknown; and never is it a part.
func TestExecWhileAMemberIsCutOff(t *testing.T) {
	const step, steps = 5 * time.Millisecond, 16
	gridtest.Run(t, 2, func(t *testing.T, c *gridtest.Cluster) {
		p := dialInMemory(t, c.Dial()) // a port that is remote from both
		keys := map[int]string{}       // by the member that has them
		for i := 0; len(keys) < 2; i++ {
			keys[c.Leader(strconv.Itoa(i))] = strconv.Itoa(i)
		}
		replies := map[string]int{}
		for i := range steps {
			p.check(t, "+OK", "MSET", keys[0], "old", keys[1], "old")
			c.Slow(0, step)
			c.Slow(1, step)
			go func() {
				time.Sleep(time.Duration(i) * step)
				c.Isolate(1)
			}()
			reply, err := p.transaction([]string{"SET", keys[1], "new"}, []string{"SET", keys[0], "new"})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(steps * step)
			c.Heal()
			after := ""
			c.Await("both keys can be read", func() bool {
				after, err = p.transaction([]string{"GET", keys[0]}, []string{"GET", keys[1]})
				return err == nil && strings.HasPrefix(after, "[")
			})
			replies[reply]++
			want := map[string][]string{
				"[+OK +OK]":             {`["new" "new"]`},
				"-" + textIndeterminate: {`["new" "new"]`, `["old" "old"]`},
				"-" + textUnavailable:   {`["old" "old"]`},
				"-" + textTryAgain:      {`["old" "old"]`},
			}[reply]
			if !strings.Contains(strings.Join(want, ""), after) {
				t.Errorf("cut off after %v: EXEC says %s, and the keys have %s", time.Duration(i)*step, reply, after)
			}
		}
		if replies["[+OK +OK]"] == 0 || replies["-"+textIndeterminate] == 0 || len(replies) < 3 {
			t.Errorf("not every outcome was seen: %v", replies)
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.Copies, c.Groups = 1, 2 }))
}

// A counter that is incremented constantly, such as a rate limit, still expires at its original
// time.
func TestACounterWithExpireNXEnds(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := dialInMemory(t, c.Member(0))
		for _, others := range [][][]string{nil, {{"INCR", "all"}, {"INCR", "most"}, {"INCR", "some"}}} {
			p.check(t, "+OK", "FLUSHALL")
			first := time.Now()
			for calls := 1; ; calls++ {
				reply, err := p.transaction(append([][]string{{"INCR", "calls"}, {"EXPIRE", "calls", "1", "NX"}}, others...)...)
				if err != nil {
					t.Fatal(err)
				}
				if calls > 1 && strings.HasPrefix(reply, "[1 1") {
					break
				}
				if !strings.HasPrefix(reply, "["+strconv.Itoa(calls)+" ") || calls > 1000 {
					t.Fatalf("call %d: %s", calls, reply)
				}
				time.Sleep(10 * time.Millisecond)
			}
			if took := time.Since(first); took < time.Second || took > 1100*time.Millisecond {
				t.Errorf("with %d others the counter ended after %v", len(others), took)
			}
		}
	})
}

// A transaction beyond the bounds is refused, and nothing has happened: one of too many
// keys, and one whose replies would take too much memory until the commit.
func TestExecBeyondTheBounds(t *testing.T) {
	_, address := startCommands(t, CommandsConfig{})
	p := dialPeer(t, address)
	many := []string{"MSET"}
	for i := range hosting.MaxPortTxnKeys + 1 {
		many = append(many, strconv.Itoa(i), "v")
	}
	if reply, err := p.transaction(many); err != nil || !strings.HasPrefix(reply, "-ERR a transaction on more than 131072 keys (split it") {
		t.Errorf("%.100s, %v", reply, err)
	}
	p.check(t, "0", "DBSIZE")
	p.check(t, "+OK", "SET", "large", strings.Repeat("x", space.MaxValueBytes))
	for _, first := range [][]string{{"SET", "small", "v"}, {"GET", "small"}} {
		commands := [][]string{first}
		for range txnReplyBytes/space.MaxValueBytes + 1 {
			commands = append(commands, []string{"GET", "large"})
		}
		if reply, err := p.transaction(commands...); err != nil || !strings.HasPrefix(reply, "-ERR the replies of") {
			t.Errorf("%.100s, %v", reply, err)
		}
		p.check(t, "nil", "GET", "small")
	}
}

// A hash that a transaction deletes and writes again outlives a command for another type, before which it is passed on.
func TestARecreatedHashOutlivesARefusal(t *testing.T) {
	_, address := startCommands(t, CommandsConfig{})
	p := dialPeer(t, address)
	p.check(t, "1", "HSET", "k", "old", "1")
	const script = `redis.call('DEL', KEYS[1]) redis.call('HSET', KEYS[1], 'new', 2) redis.call('EXPIRE', KEYS[1], 1000)
		redis.pcall('SADD', KEYS[1], 'x') return 0`
	p.check(t, "0", "EVAL", script, "1", "k")
	p.check(t, `["new" "2"]`, "HGETALL", "k")
	p.check(t, "1", "PERSIST", "k")
}
