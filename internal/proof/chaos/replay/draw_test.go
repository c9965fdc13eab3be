//go:build proof

package replay

import (
	"crypto/sha1"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/internal/proof/respclient"
)

// expiryStep is the least distance between drawn expiries, in seconds. No key expires during a run, and the
// delay before the replay changes no comparison of two expiries.
const expiryStep = 10_000

// pools are the words of the placeholders. No value is empty, because INCR is documented to differ for that.
var pools = map[string]string{
	"item":    "a|b|c|1|2|10|-5|a\xff",
	"field":   "f1|f2|f3",
	"index":   "0|0|0|1|2|5|-1|-1|-1|-2|-9|100|x",
	"count":   "0|1|1|2|2|3|100|-1",
	"integer": "1|3|-7|100|0|9223372036854775807|x",
	"side":    "LEFT|RIGHT",
	"timeout": "0.001|0.02",
	"score":   "0|1|1|2|3|-1.5|0.25|1e3",
	"bound":   "-inf|-inf|+inf|+inf|0|1|(1|2|(3|x",
	"word":    "-|-|+|+|[a|(a|[c|[1|b",
	"group":   "g|g|g|h",
	"offset":  "0|1|7|8|13|30|100|-1",
	"type":    "u1|u8|u16|i5|i32|i64",

	"longitude": "12.75|13.36|15.08",
	"latitude":  "37.5|38.11|38.79",
}

// mixedFamilies are the families of keys that also get commands for other types. The others keep values
// for which Redis is a valid model at any level: sums that fit into 64 bits, members of equal score, positions on the map,
// and HyperLogLogs without a cached count.
var mixedFamilies = []string{"%string", "%hash", "%list", "%set", "%zset", "%stream"}

// command is a drawn command, with its reply once it has been sent.
type command struct {
	args     []string
	keys     []string
	keyspace bool // it uses all keys of the round
	scripted bool // a script calls it
	got      reply
}

func keyed(name, key string, args ...string) command {
	return command{args: append([]string{name, key}, args...), keys: []string{key}}
}

func (c command) writes() bool {
	spec := table.Find([]byte(c.args[0]))
	if len(spec.Subcommands) > 0 {
		spec = table.Find([]byte(c.args[0] + "|" + c.args[1]))
	}
	return spec.Flags&resp.Write != 0 || c.args[0] == "EVAL" || c.args[0] == "EVALSHA" || c.args[0] == "FCALL"
}

func (c command) String() string {
	var words []string
	for _, arg := range c.args[:min(len(c.args), 14)] {
		words = append(words, respclient.Abbreviate(arg))
	}
	if len(words) < len(c.args) {
		words = append(words, fmt.Sprintf("(%d arguments)", len(c.args)))
	}
	return strings.Join(words, " ") + " -> " + c.got.String()
}

// drawer turns forms into the commands of one round.
type drawer struct {
	*rand.Rand
	round     *round
	families  []string // those of mixedFamilies that the round uses
	mixPeriod int      // one key in this many is of any of those families
	suffix    string   // of the keys
	spread    int      // the keys of a family; above two, they are used in turn
	width     int      // if not 0, how often a group is repeated, with distinct items and fields
	bytes     int      // if not 0, the size of the first value of each command

	drawn    command
	padded   bool // drawn has its large value
	serial   int
	turn     int
	expiries int
}

func pick[T any](d *drawer, from []T) T { return from[d.IntN(len(from))] }

func (d *drawer) command(f form) command {
	d.drawn, d.padded = command{keyspace: f.has("keyspace")}, false
	d.expand(f.words)
	return d.drawn
}

func (d *drawer) expand(words []string) {
	for i := 0; i < len(words); i++ {
		var times int
		switch {
		case words[i] == "[":
			times = d.IntN(2)
		case words[i] == "{" && d.width > 0:
			times = d.width
		case words[i] == "{":
			times = 1 + d.IntN(3)
		default:
			word := d.word(words[i])
			d.drawn.args = append(d.drawn.args, word)
			continue
		}
		end := i + closingBracket(words[i:])
		for range times {
			d.expand(words[i+1 : end])
		}
		i = end
	}
}

func closingBracket(words []string) int {
	depth := 0
	return slices.IndexFunc(words, func(w string) bool {
		switch w {
		case "[", "{":
			depth++
		case "]", "}":
			depth--
		}
		return depth == 0
	})
}

func (d *drawer) word(choices string) string {
	word := pick(d, strings.Split(choices, "|"))
	switch name := word[1:]; {
	case word[0] == '@' && strings.HasPrefix(d.drawn.args[0], "EVALSHA"):
		return fmt.Sprintf("%x", sha1.Sum([]byte(scripts[name])))
	case word[0] == '@':
		return scripts[name]
	case word[0] != '%':
		return word
	case d.width > 0 && (name == "item" || name == "field"):
		return d.unique()
	case pools[name] != "":
		return d.word(pools[name])
	}
	switch word {
	case "%value":
		return d.value()
	case "%seconds":
		return d.expiry(0)
	case "%millis":
		return d.expiry(0) + "000"
	case "%at":
		return d.expiry(4e9)
	case "%atmillis":
		return d.expiry(4e9) + "000"
	case "%next":
		return d.word("1-*|1-*|1-*|1-*|1-5|2-*")
	case "%id":
		return "1-" + strconv.Itoa(d.IntN(6))
	case "%database":
		return strconv.Itoa(d.round.db.number)
	}
	return d.key(word)
}

func (d *drawer) unique() string {
	d.serial++
	return strconv.Itoa(100 + d.serial)
}

func (d *drawer) value() string {
	switch {
	case d.bytes > 0 && !d.padded:
		d.padded = true
		start := d.unique()
		return start + strings.Repeat("x", d.bytes-len(start))
	case d.IntN(2) == 0:
		return d.unique()
	}
	return d.word("%item")
}

// expiry returns distinct times in an irregular order: the multiples of a number modulo a prime.
func (d *drawer) expiry(base int64) string {
	d.expiries++
	return strconv.FormatInt(base+int64(1+d.expiries*37_003%100_003)*expiryStep, 10)
}

func (d *drawer) key(family string) string {
	if family == "%any" || slices.Contains(mixedFamilies, family) && d.IntN(d.mixPeriod) == 0 {
		family = pick(d, d.families)
	}
	n := d.IntN(d.spread)
	if d.spread > 2 {
		n, d.turn = d.turn%d.spread, d.turn+1
	}
	key := d.round.key(family[1:] + strconv.Itoa(n) + d.suffix)
	d.drawn.keys = append(d.drawn.keys, key)
	return key
}
