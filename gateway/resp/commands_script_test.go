package resp

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// expectPrefix sends a command and checks that its reply starts with want.
func (p *peer) expectPrefix(t *testing.T, want string, args ...string) {
	t.Helper()
	if got, err := p.call(args...); err != nil || !strings.HasPrefix(got, want) {
		t.Errorf("%.100q: %.200s, %v; want %s", args, got, err, want)
	}
}

// A script beyond a limit gets an error that it cannot catch. Neither it nor the transaction around it has
// any effect.
func TestScriptBeyondItsLimits(t *testing.T) {
	h, address := startCommands(t, CommandsConfig{})
	h.scriptTimeout = time.Hour
	p := dialPeer(t, address)
	for source, want := range map[string]string{
		`local s = ('x'):rep(2^20) while true do pcall(string.find, s, 'y', 1, true) end`: "-ERR the script exceeded 50 million steps",
		`for i = 1, 1000 do redis.call('setrange', i, 1e6, 'x') end`:                      "-ERR the script allocated more than 64 MiB",
		`pcall(string.rep, 'x', 2^30)`:                                                    "-ERR the script allocated more than 64 MiB",
		`local s, t = ('x'):rep(2^20), {} for i = 1, 65 do t[i] = s end return t`:         "-ERR the replies of a transaction",
		`local s = ('x'):rep(2^20) for i = 1, 17 do redis.call('set', i, s) end`:          "-ERR a transaction of more than 16777216 bytes",
	} {
		source = "redis.call('set', 'a', 1) " + source
		reply, err := p.transaction([]string{"SET", "b", "1"}, []string{"EVAL", source, "0"})
		if err != nil || !strings.HasPrefix(reply, want) {
			t.Errorf("%s: %.200s, %v", source, reply, err)
		}
		p.check(t, "0", "DBSIZE")
	}
	p.expectPrefix(t, "-ERR a script has at most 256 KiB", "EVAL", strings.Repeat(" ", maxScriptBytes+1), "0")
	p.expectPrefix(t, "[[[[", "EVAL", "local t = {} t[1] = t return t", "0")
	p.check(t, "3000", "EVAL", "for i = 1, 3000 do redis.call('incr', i) end return redis.call('dbsize')", "0")
	p.check(t, "3000", "DBSIZE")
}

func TestScriptBeyondItsTime(t *testing.T) {
	h, address := startCommands(t, CommandsConfig{})
	h.scriptTimeout = 0
	p := dialPeer(t, address)
	reply, err := p.transaction([]string{"SET", "b", "1"}, []string{"EVAL", "pcall(redis.call, 'set', 'a', 1)", "0"})
	if err != nil || reply != "-ERR "+errScriptTime.Error() {
		t.Errorf("%s, %v", reply, err)
	}
	p.check(t, "0", "DBSIZE")
}

// The grid holds a bounded number of loaded scripts, and a member a bounded number of compiled ones.
func TestLoadedScriptsAreBounded(t *testing.T) {
	h, address := startCommands(t, CommandsConfig{})
	p := dialPeer(t, address)
	first := digestOf([]byte("return 1"))
	p.check(t, strconv.Quote(first), "SCRIPT", "LOAD", "return 1")
	def, err := h.grid.Describe(t.Context(), scriptSpace)
	accesstest.Must(t, err)
	b := h.grid.NewBatch()
	for i := range maxStoredScripts - 1 {
		b.Set(def.ID, []byte(strconv.Itoa(i)), nil)
	}
	accesstest.Must(t, h.grid.Run(t.Context(), b))
	p.check(t, strconv.Quote(digestOf([]byte("return 2"))), "SCRIPT", "LOAD", "return 2")
	p.check(t, strconv.Itoa(maxStoredScripts), "SPACE.COUNT", scriptSpace)
	p.check(t, strconv.Quote(first), "SCRIPT", "LOAD", "return 1")
	for i := range scriptCacheBytes/maxScriptBytes + 2 {
		h.scripts.add(&script{digest: strconv.Itoa(i), size: maxScriptBytes})
	}
	if h.scripts.bytes > scriptCacheBytes {
		t.Errorf("the cache holds %d bytes", h.scripts.bytes)
	}
	p.check(t, "1", "EVALSHA", first, "0")
	p.check(t, "+OK", "SCRIPT", "FLUSH")
	p.expectPrefix(t, `"`, "SCRIPT", "LOAD", "return 2")
}

// Scripts on three members move amounts between undeclared keys, beside plain writers of a declared and an
// undeclared key. Each succeeds and sees one state, and the sum holds. A script that one member has loaded runs on
// the others, also when that member is gone.
func TestScriptsOnThreeMembers(t *testing.T) {
	t.Run("port", func(t *testing.T) { transferByScripts(t, false) })
	t.Run("leader", func(t *testing.T) { transferByScripts(t, true) })
}

func transferByScripts(t *testing.T, together bool) {
	const rounds, transfer = 8, `
		local from, to = 'account' .. ARGV[1] % 3, 'account' .. (ARGV[1] + 1) % 3
		redis.call('decr', from) redis.call('incr', to) redis.call('incr', KEYS[1])
		local sum = 0
		for i = 0, 2 do sum = sum + (redis.call('get', 'account' .. i) or 0) end
		assert(sum == 0, 'a torn view')
		return redis.status_reply('OK')`
	synctest.Test(t, func(t *testing.T) {
		links, slow := slowLinks()
		c := gridtest.New(t, 3, smallGrid, slow, func(c *grid.Config) { c.Together = together })
		first := dialInMemory(t, c.Member(0))
		first.expectPrefix(t, `"`, "SCRIPT", "LOAD", transfer)
		first.expectPrefix(t, `"`, "SCRIPT", "LOAD", "return 7")
		var clients, writers sync.WaitGroup
		var done atomic.Bool
		for n := range 2 { // they never pause while the scripts run
			p := dialInMemory(t, c.Member(n))
			writers.Go(func() {
				for !done.Load() {
					p.expectPrefix(t, "", "INCRBY", "account1", "0")
				}
			})
		}
		for n := range 7 {
			p := dialInMemory(t, c.Member(n%3))
			clients.Go(func() {
				for i := range rounds {
					if n == 6 {
						p.expectPrefix(t, "", "INCR", "calls")
					} else {
						p.expectPrefix(t, "+OK", "EVALSHA", digestOf([]byte(transfer)), "2", "calls", "account0", strconv.Itoa(n+i))
					}
				}
			})
		}
		clients.Wait()
		done.Store(true)
		writers.Wait()
		if first.expectPrefix(t, "7", "EVAL", "return 7", "0"); (c.Member(0).Host().PortCounts().Leader.Load() > 0) != together {
			t.Error("scripts take the other route")
		}
		first.check(t, fmt.Sprintf(`["%d" "0" "0" "0"]`, 7*rounds), "MGET", "calls", "account0", "account1", "account2")
		links.Crash(c.Name(0))
		c.Kill(0)
		p := dialInMemory(t, c.Member(1))
		c.Await("the script runs without its member", func() bool {
			reply, _ := p.call("EVALSHA", digestOf([]byte("return 7")), "0")
			return reply == "7"
		})
	})
}

// With slow links, declared keys are read in one round, TIME stands still, and a counter that scripts
// increment keeps its expiry exactly.
func TestScriptsAndTime(t *testing.T) {
	const delay = 10 * time.Millisecond
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := dialInMemory(t, c.Dial())
		p.check(t, "+OK", "MSET", "a", "1", "b", "1", "c", "1", "d", "1", "e", "1", "f", "1")
		c.Slow(0, delay)
		took := map[string]time.Duration{}
		for _, declared := range []string{"0", "6"} {
			began := time.Now()
			p.check(t, "1", "EVAL", `local before = redis.call('time')[2]
				for _, key in ipairs{'a', 'b', 'c', 'd', 'e', 'f'} do redis.call('get', key) end
				return before == redis.call('time')[2]`, declared, "a", "b", "c", "d", "e", "f")
			took[declared] = time.Since(began)
		}
		if took["6"] > took["0"]/2 {
			t.Errorf("by the number of declared keys, the script takes %v", took)
		}
		p.check(t, "+OK", "SET", "counter", "0", "PX", "1000")
		for began := time.Now(); time.Since(began) < 900*time.Millisecond; {
			p.expectPrefix(t, "", "EVAL", "redis.call('incr', 'a') return redis.call('incr', 'counter')", "0")
		}
		time.Sleep(100 * time.Millisecond)
		p.check(t, "0", "EXISTS", "counter")
	})
}

// A script has the rights of its caller, who needs none on the space of loaded scripts. No user can make the call
// that takes a script to a leader, since that states its own rights.
func TestScriptsHaveTheCallersRights(t *testing.T) {
	t.Run("port", func(t *testing.T) { checkScriptRights(t, false) })
	t.Run("leader", func(t *testing.T) { checkScriptRights(t, true) })
}

func checkScriptRights(t *testing.T, together bool) {
	g, connect := securedPort(t, grid.Config{Together: together})
	root, ann := connect(), connect()
	root("AUTH " + accesstest.Add(t, g, "root", "admin") + ";SET r 1;SET secret 2;ACL SETUSER ann on >long-enough ~a* %R~r* +@all")
	ann("AUTH ann long-enough")
	for line, want := range map[string]string{
		`EVAL "return redis.call('set','a',redis.call('get','r'))" 3 a r secret`: `^\+OK`,
		`EVAL "return redis.call('get','secret')" 2 a secret`:                    `^-NOPERM`,
		`EVAL "return redis.call('set','r',2)" 0;GET r`:                          `^-NOPERM.*\$1..1`,
		`EVAL "redis.pcall('set','r',2) return redis.call('set','a',1)" 0`:       `^\+OK`,
		`EVAL "return redis.call('copy','r','a3','db',1)" 0`:                     `^-NOPERM`,
		`EVAL "return redis.call('copy','secret','a2')" 0`:                       `^-NOPERM`,
		`EVAL "redis.call('select',1) return redis.call('set','a',1)" 0`:         `^-NOPERM`,
		`EVAL "return redis.call('keys','[rs]*')" 0`:                             `^\*1..\$1..r`,
		`EVAL "return redis.acl_check_cmd('get','secret')" 0`:                    `^\$-1`,
		`SCRIPT LOAD "return 5";SCRIPT FLUSH;SPACE.COUNT ` + scriptSpace:         `^\$40.*-NOPERM.*-NOPERM`,
	} {
		if got := ann(line); !regexp.MustCompile("(?s)" + want).MatchString(got) {
			t.Errorf("%s: %q", line, got)
		}
	}
	if together && g.Host().PortCounts().Leader.Load() == 0 {
		t.Error("no script has run on the leader")
	}
	if got := root("SPACE.CALL " + access.PortUnit + " default a {}"); !strings.HasPrefix(got, "-NOPERM") {
		t.Errorf("an administrator's call of the port's handler: %q", got)
	}
}

// BenchmarkScript measures scripts beside the plain commands that they call.
func BenchmarkScript(b *testing.B) {
	_, address := startCommands(b, CommandsConfig{Grid: openGrid(b)})
	p := dialPeer(b, address)
	for _, run := range []struct {
		name    string
		command []string
	}{
		{"plain", []string{"INCR", "a"}},
		{"empty", []string{"EVAL", "return 1", "0"}},
		{"one-key", []string{"EVAL", "return redis.call('incr', KEYS[1])", "1", "a"}},
		{"four-partitions", []string{"EVAL", "for _, key in ipairs(KEYS) do redis.call('incr', key) end", "4", "a", "b", "c", "d"}},
	} {
		b.Run(run.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				p.SetDeadline(time.Now().Add(time.Minute))
				if reply, err := p.call(run.command...); err != nil || reply[0] == '-' {
					b.Fatal(reply, err)
				}
			}
		})
	}
}
