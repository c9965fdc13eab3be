package resp

import (
	"os"
	"strings"
	"testing"
)

// differences are where the answers are knowingly not those of Redis, and what the random
// commands of TestAgainstRedis therefore avoid. The last command of each shows it.
var differences = []struct{ page, commands string }{
	{"`PFCOUNT` does not store its result", "PFADD a 1; PFCOUNT a; GET a"},
	{"The members of a set come in another order", "SADD a 1 2 3 4; SMEMBERS a"},
	{"take several steps for a small key too", "SADD a 1 2; SSCAN a 0 COUNT 1"},
	{"a lag that would be negative", "XADD a 1 f v; XGROUP CREATE a g 0 ENTRIESREAD 2; XINFO GROUPS a"},
	{"Scripts may call blocking commands", `EVAL "return redis.call('blpop','a',1)" 0`},
	{"cannot be queued by", "MULTI; FLUSHDB"},
	{"A watched key that was absent and is absent again", "WATCH a; SET a 1; DEL a; MULTI; EXEC"},
	{"A key has 1 to 1024 bytes", `SET "" 1`},
	{"A value has at most 1 MiB", "SETRANGE a 2000000 x"},
	{"`INCR` takes an empty string for 0", `SET a ""; INCR a`},
	{"Sums of floats have the range of a 64-bit float", "INCRBYFLOAT a 1e400"},
	{"which of two errors", "HSET a f x; MULTI; HINCRBY a f 1; SET a 1; EXEC"},
	{"Fields of a hash come in another order", "HSET a y 1 x 2; HKEYS a"},
}

// Every known difference from Redis is one, and the manual names it. With -v they are
// printed.
func TestDifferencesFromRedis(t *testing.T) {
	var page []byte
	for _, name := range []string{"redis", "structures"} {
		more, err := os.ReadFile("../../docs/" + name + ".md")
		if page = append(page, more...); err != nil {
			t.Fatal(err)
		}
	}
	redis := startRedis(t)
	_, address := startCommands(t, CommandsConfig{})
	last := func(address, commands string) (reply string) {
		p := dialPeer(t, address)
		for command := range strings.SplitSeq("FLUSHALL; "+commands, "; ") {
			reply = p.typed(t, command)
		}
		return reply
	}
	for _, d := range differences {
		theirs, ours := last(redis, d.commands), last(address, d.commands)
		t.Logf("%s\n\tRedis:     %s\n\tSpacegrid: %s", d.commands, theirs, ours)
		if theirs == ours {
			t.Errorf("%s: there is no difference", d.commands)
		}
		if !strings.Contains(strings.Join(strings.Fields(string(page)), " "), d.page) {
			t.Errorf("the page does not say %q", d.page)
		}
	}
}

// typed sends a command as one would type it and returns its reply.
func (p *peer) typed(t *testing.T, command string) string {
	t.Helper()
	send(t, p, command+"\r\n")
	reply, err := showReply(p.r)
	if err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	return reply
}
