package resp

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A knownDifference is where the answers are knowingly not those of Redis, and what the random commands of
// TestAgainstRedis therefore avoid.
type knownDifference struct {
	text     string   // an item of the manual's list
	examples []string // sequences of commands, whose last one shows the difference
}

var (
	portDifferences = []knownDifference{
		{text: "A write is acknowledged once a majority of the replicas has it. `WAITAOF` reports the synced copies: `1 1` for three members, or `0 0` if they acknowledge from memory."},
		{
			text:     "A key has 1 to 1024 bytes, and a read of any other finds nothing. A value has at most 1 MiB.",
			examples: []string{`SET "" 1`, "SETRANGE a 2000000 x"},
		},
		{
			text:     "`FLUSHDB` and `FLUSHALL` are not atomic, so a key that is created meanwhile may stay. They and `SPACE.*` cannot be queued by `MULTI`. There, `SCAN`, `KEYS`, `DBSIZE` and `RANDOMKEY` are not of the same moment as other reads.",
			examples: []string{"MULTI; FLUSHDB"},
		},
		{
			text:     "A watched key that was absent and is absent again counts as unchanged. One that was rewritten with the same value counts as changed.",
			examples: []string{"WATCH a; SET a 1; DEL a; MULTI; EXEC"},
		},
		{text: "Fields of a hash come in another order than they were set in.", examples: []string{"HSET a y 1 x 2; HKEYS a"}},
		{
			text:     "A refused `HINCRBY` decides afterwards which of two errors it is, and may name the other if the key has been replaced.",
			examples: []string{"HSET a f x; MULTI; HINCRBY a f 1; SET a 1; EXEC"},
		},
		{
			text:     "`INCR` takes an empty string for 0. Sums of floats have the range of a 64-bit float.",
			examples: []string{`SET a ""; INCR a`, "INCRBYFLOAT a 1e400"},
		},
		{text: "An expiry beyond 292 years is shortened to that."},
		{text: "`OBJECT ENCODING` returns fixed values, and the key counts in `INFO` are approximate. `CLIENT REPLY` cannot change the mode inside `MULTI`."},
	}
	structureDifferences = []knownDifference{
		{
			text:     "The members of a set come in another order, as may members at equal distances. `STOREDIST` may differ in its last digits.",
			examples: []string{"SADD a 1 2 3 4; SMEMBERS a"},
		},
		{text: "`SSCAN` and `ZSCAN` take several steps for a small key too.", examples: []string{"SADD a 1 2; SSCAN a 0 COUNT 1"}},
		{text: "A trim with `~` removes entries in steps of 100."},
		{
			text:     "`XINFO` reports a lag that would be negative as unknown. Its `radix-tree` figures and `MEMORY USAGE` are estimates.",
			examples: []string{"XADD a 1 f v; XGROUP CREATE a g 0 ENTRIESREAD 2; XINFO GROUPS a"},
		},
		{text: "Scripts may call blocking commands, which return at once.", examples: []string{`EVAL "return redis.call('blpop','a',1)" 0`}},
		{text: "Outside `MULTI` and scripts, `XREAD`, `XREADGROUP` and `XINFO STREAM` do not read at one moment, and a pop over several keys chooses its key first."},
		{text: "An `XREADGROUP` that finds no new entry creates its consumer only if another client has just taken or removed one."},
		{text: "`SORT … ALPHA` compares bytes."},
		{
			text:     "`PFCOUNT` does not store its result in the value, and `hll-sparse-max-bytes` is always 3,000.",
			examples: []string{"PFADD a 1; PFCOUNT a; GET a"},
		},
	}
)

// The manual lists the known differences from Redis. Its lists are made here:
//
//	go test ./gateway/resp -run TestPagesListTheDifferences -update
func TestPagesListTheDifferences(t *testing.T) {
	checkSection(t, "../../docs/redis.md", "differences", differenceList(portDifferences))
	checkSection(t, "../../docs/structures.md", "differences", differenceList(structureDifferences))
}

// differenceList returns a Markdown list, wrapped as the rest of the manual is.
func differenceList(all []knownDifference) []byte {
	const columns = 120
	var list []byte
	for _, d := range all {
		line := "-"
		for word := range strings.FieldsSeq(d.text) {
			if len(line)+1+len(word) > columns {
				list = fmt.Appendln(list, line)
				line = " "
			}
			line += " " + word
		}
		list = fmt.Appendln(list, line)
	}
	return fmt.Appendf(nil, "\n%s\n", list)
}

// Every example of a known difference from Redis shows one. With -v they are printed.
func TestDifferencesFromRedis(t *testing.T) {
	redis := startRedis(t)
	_, address := startCommands(t, CommandsConfig{})
	last := func(address, commands string) (reply string) {
		p := dialPeer(t, address)
		for command := range strings.SplitSeq("FLUSHALL; "+commands, "; ") {
			reply = p.typed(t, command)
		}
		return reply
	}
	for _, d := range slices.Concat(portDifferences, structureDifferences) {
		for _, commands := range d.examples {
			theirs, ours := last(redis, commands), last(address, commands)
			t.Logf("%s\n\tRedis:     %s\n\tSpacegrid: %s", commands, theirs, ours)
			if theirs == ours {
				t.Errorf("%s: there is no difference", commands)
			}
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
