package resp

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// structurePools are the words for each placeholder of testdata/structures.txt. %rarely is nothing most of the time.
var structurePools = map[string]string{
	"item":     "a b c d 1 2 10 a\xff\x00",
	"field":    "f1 f2 f3",
	"index":    "0 0 1 1 2 3 5 -1 -1 -2 -3 -9 100 9223372036854775807 x",
	"count":    "0 1 1 2 2 3 100 -1 x",
	"side":     "LEFT RIGHT left right LEFT RIGHT x",
	"timeout":  "0.001 0.001 0.001 -1 x",
	"score":    "0 1 1 2 2 3 -1.5 0.25 1e3 1000000 0.1 1e20 inf -inf nan x",
	"weight":   "1 1 2 0.5 3 x",
	"bound":    "-inf -inf +inf +inf 0 1 (1 2 (2 3 0.25 ( x",
	"word":     "- - + + [a (a [c (c [1 [ b",
	"group":    "g g g h",
	"consumer": "c d",
	"offset":   "0 1 7 8 13 30 100 #1 #2 -1 x",
	"type":     "u1 u4 u8 u16 u63 i1 i5 i8 i32 i64 u64 i0 x",
	"integer":  "0 1 -1 7 100 -100 255 70000 4611686018427387904 -4611686018427387904 x",
	"input":    "%zset %zset %set",
	"any":      "%list %set %zset %stream %hash %string",
	"id":       "%valid %valid %valid %valid %valid %valid %valid x",
	"end":      "- - + + %valid %valid (%valid (0-0 (- x",
}

// structureDraw draws commands from the forms in testdata/structures.txt.
type structureDraw struct {
	*rand.Rand
	forms [][]string
	tag   string // of every key
	last  int    // the time of the last stream ID drawn
}

func structureForms(t *testing.T) (forms [][]string) {
	text, err := os.ReadFile("testdata/structures.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			forms = append(forms, words)
		}
	}
	return forms
}

func (d *structureDraw) of(words []string) string { return words[d.IntN(len(words))] }

func (d *structureDraw) word(form string) string {
	prefix, name, drawn := strings.Cut(d.of(strings.Split(form, "|")), "%")
	switch pool, ok := structurePools[name]; {
	case !drawn:
		return prefix
	case ok:
		return prefix + d.word(d.of(strings.Fields(pool)))
	case name == "large":
		return strings.Repeat("x", 70_000)
	case name == "next":
		d.last++
		return strconv.Itoa(d.last) + d.of([]string{"", "-0", "-*"})
	case name == "valid":
		return prefix + strconv.Itoa(max(d.last-d.IntN(6), 0)) + d.of([]string{"", "-0"})
	case d.IntN(30) == 0: // a key of another type
		return d.word("%any")
	}
	return d.tag + name + strconv.Itoa(d.IntN(2))
}

func (d *structureDraw) command() (args []string) {
	skipped := 0 // the depth of brackets within one that is left out
	for _, form := range d.forms[d.IntN(len(d.forms))] {
		switch {
		case form == "[" && (skipped > 0 || d.IntN(2) == 0):
			skipped++
		case form == "]":
			skipped = max(skipped-1, 0)
		case form == "[", skipped > 0:
		case form != "%rarely":
			args = append(args, d.word(form))
		case d.IntN(8) == 0:
			args = append(args, d.word("x|WITHSCORES|1"))
		}
	}
	return args
}

func (d *structureDraw) commands() [][]string {
	list := make([][]string, 1+d.IntN(8))
	for i := range list {
		list[i] = d.command()
	}
	return list
}

// unordered are the commands whose elements come in an order that depends on hashing.
var unordered = strings.Fields("KEYS HKEYS HVALS HRANDFIELD SMEMBERS SINTER SUNION SDIFF SPOP SRANDMEMBER ZRANDMEMBER")

// script returns a script that runs a command, unless it cannot be compared there.
func (d *structureDraw) script() []string {
	c := d.command()
	if name := c[0]; slices.Contains(unordered, name) || strings.HasSuffix(name, "SCAN") || slices.Contains(c, "BLOCK") ||
		name[0] == 'B' && !strings.HasPrefix(name, "BIT") || slices.Contains(strings.Fields("HGETALL XINFO XPENDING TTL SORT SORT_RO"), name) {
		return c
	}
	return append([]string{"EVAL", "redis.setresp(" + d.word("2|3") + ") return redis.pcall(unpack(ARGV))", "0"}, c...)
}

// withoutTimes returns the reply of XINFO or XPENDING without what depends on the clock, or on how Redis stores a stream.
func withoutTimes(name string, r reply) reply {
	r.elements = slices.Clone(r.elements)
	for i, x := range r.elements {
		before := r.elements[max(i-1, 0)].text
		if name == "XPENDING" && i == 2 && x.text[0] == ':' || len(x.text) >= len(":1000000000000") && x.text[0] == ':' ||
			before == "$3 lag" && (x.text[0] != ':' || x.text[1] == '-') || // see differences
			strings.HasSuffix(before, " idle") || strings.Contains(before, " radix-tree-") {
			r.elements[i] = reply{text: "masked"}
		} else {
			r.elements[i] = withoutTimes(name, x)
		}
	}
	return r
}

// Redis and a grid of one member or three give the same replies to the same random commands on structures, large hashes
// and bits: alone, in pipelines, in transactions and in scripts, over one partition or any, in both protocols.
func TestStructuresAgainstRedis(t *testing.T) {
	redis, forms := startRedis(t), structureForms(t)
	dialPeer(t, redis).typed(t, "CONFIG SET hz 500") // it ends waits at this rate
	_, one := startCommands(t, CommandsConfig{})
	grids := [][]string{{one}}
	if *redisSeeds > 12 {
		grids = append(grids, startThree(t))
	}
	for _, members := range grids {
		for seed := range sweeptest.Count(*redisSeeds / uint64(3*len(members))) {
			t.Run(fmt.Sprintf("members=%d/seed=%d", len(members), seed), func(t *testing.T) {
				d := &structureDraw{Rand: rand.New(rand.NewPCG(seed, uint64(len(members)))), forms: forms, tag: []string{"", "{t}"}[seed%2]}
				if first := d.IntN(len(forms)); seed >= 4 { // neighbours in the file work on the same keys
					d.forms = slices.Concat(forms, slices.Repeat(forms[max(first-15, 0):min(first+15, len(forms))], 20))
				}
				c := dialTwins(t, redis, members[int(seed)%len(members)], []string{"2", "3"}[seed/2%2])
				c.compare([]string{"FLUSHALL"})
				for range 200 {
					switch d.IntN(6) {
					case 0, 1:
						c.compare(slices.Concat([][]string{{"MULTI"}}, d.commands(), [][]string{{"EXEC"}})...)
					case 2:
						c.compare(d.script())
					default:
						c.compare(d.commands()...)
					}
				}
			})
		}
	}
}

// Every command on structures has a form that is compared with Redis, and the flags and key positions of Redis.
func TestStructureCommandsAreThoseOfRedis(t *testing.T) {
	var drawn []string
	for _, form := range structureForms(t) {
		drawn = append(drawn, strings.Split(strings.ToLower(form[0]), "|")...)
	}
	_, ours := startCommands(t, CommandsConfig{})
	c := dialTwins(t, startRedis(t), ours, "2")
	for _, spec := range structureCommands() {
		if !slices.Contains(drawn, spec.Name) {
			t.Errorf("%s is never drawn", spec.Name)
		}
		var rows [2]string
		for i, p := range []*peer{c.theirs, c.ours} {
			send(t, p, "COMMAND INFO "+spec.Name+"\r\n")
			row := readReply(t, p.r).elements[0].elements
			row[2].elements = slices.DeleteFunc(row[2].elements, func(flag reply) bool { return flag.text == "+noscript" })
			row[2].text = ""
			rows[i] = fmt.Sprint(row[:2], row[2].sorted(1), row[3:6])
		}
		if rows[0] != rows[1] {
			t.Errorf("got %s, Redis has %s", rows[1], rows[0])
		}
	}
	for _, line := range []string{
		"BLPOP a b 0", "BLMPOP 0 2 a b LEFT", "ZUNION 2 a b WITHSCORES", "ZINTERSTORE d 2 a b", "BITOP AND d a b",
		"XREAD COUNT 1 STREAMS a b 0 0", "XREADGROUP GROUP streams c STREAMS a >", "SORT a BY store STORE d", "XINFO STREAM a",
	} {
		c.compare(strings.Fields("COMMAND GETKEYS " + line))
	}
}
