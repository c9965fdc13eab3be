//go:build proof

package replay

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/resp"
)

// The limits are those of the manual, and deliberately not the constants of the code.
const (
	valueLimit    = 1 << 20
	eventualLimit = 256 << 10
	keyLimit      = 4096 // of a transaction in one partition; also the fields of one command
	elementLimit  = 65536
	queueLimit    = 16384
	scriptMemory  = 64 << 20
	// scriptWidth is the widest command that fits on the stack of Lua.
	scriptWidth = 1000
	// almostFull leaves a value room to grow.
	almostFull = valueLimit - 16<<10
)

// size describes a round near a limit. Each of its requests repeats one form.
type size struct {
	stored   int        // bytes of the value that the key is filled with
	value    int        // bytes of a value in each command
	commands int        // in a request
	every    bool       // each theme is used, and not only drawn ones
	keys     int        // of the round; 0 means one
	width    int        // elements of each command
	flag     resp.Flags // that the commands must have
	beyond   bool       // a transaction may be refused as a whole
}

// sizes begins with those that the short form reaches.
var sizes = []size{
	{stored: almostFull, commands: 200, every: true, flag: resp.DenyOOM},
	{stored: almostFull, commands: 6, flag: resp.ReadOnly},
	{value: valueLimit + 1, commands: 2},
	{commands: keyLimit + 1, beyond: true},
	{value: almostFull, commands: 9, keys: 9, beyond: true},
	{width: keyLimit, commands: 1, beyond: true},
	{stored: 64<<10 - 20, commands: 10},
	{value: valueLimit, commands: 1},
	{stored: valueLimit, commands: 3, flag: resp.Write},
	{value: almostFull, commands: 7, keys: 7},
	{stored: almostFull, commands: 6, flag: resp.Write},
	{commands: 600, keys: 600},
	{width: 511, commands: 2},
	{commands: 1300},
	{stored: 125_000, commands: 2000, flag: resp.DenyOOM},
	{width: keyLimit + 1, commands: 1, beyond: true},
	{commands: keyLimit - 2, keys: keyLimit - 2, beyond: true},
	{stored: almostFull, commands: 66, flag: resp.ReadOnly, beyond: true},
	{width: elementLimit + 1, commands: 1, beyond: true},
	{commands: queueLimit + 1, flag: resp.Fast, beyond: true},
}

func (r *round) maxValue() int {
	if r.db == eventual {
		return eventualLimit
	}
	return valueLimit
}

// planSize draws a pipeline, a MULTI and a script, on separate keys. Each begins and ends with an increment,
// which shows whether a refusal was whole.
func (d *drawer) planSize() {
	r, s := d.round, d.round.size
	scaled := func(bytes int) int { return min(bytes, max(bytes-valueLimit+r.maxValue(), 125_000)) }
	d.spread = max(s.keys, 1)
	r.fill = &request{kind: single, alone: true, commands: []command{keyed("SET", r.key("count"), "0")}}
	r.writers = make([][]*request, 1)
	all, times := r.themes(), 1
	if s.every {
		times = len(all)
	}
	d.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for i, kind := range slices.Repeat([]requestKind{pipeline, multi, script}, times) {
		d.families, d.suffix = nil, "-"+strconv.Itoa(i)
		theme := d.use(all[i/3])
		q := &request{kind: kind, alone: true, declared: d.IntN(2) == 0}
		q.beyond = s.beyond || q.kind == script && 2*s.stored*s.commands > scriptMemory
		forms := filter(slices.Concat(theme, theme, generic), func(f form) bool { return r.allows(f, q) && s.suits(f) })
		if len(forms) == 0 || q.kind.atomic() && r.db == eventual || q.kind == script && s.width > scriptWidth {
			continue
		}
		d.bytes, d.width = scaled(s.stored), 0
		fill := d.fill(theme, 1)
		d.bytes, d.width = scaled(s.value), s.width
		count := keyed("INCR", r.key("count"))
		count.scripted = q.kind == script
		q.commands = append(q.commands, count)
		d.addCommands(q, s.commands, []form{pick(d, forms)})
		q.commands = append(q.commands, count)
		r.writers[0] = append(r.writers[0], fill, q)
	}
}

// suits reports whether a form reaches the size. Commands that copy or combine keys, and reads of whole
// structures, are not repeated often, because that takes quadratic time.
func (s size) suits(f form) bool {
	keys := f.specs()[0].Keys
	cheap := keys.First == keys.Last && !f.always(resp.MovableKeys) && (f.always(resp.Write) || f.always(resp.Fast))
	return (s.flag == 0 || f.always(s.flag)) && (s.commands < 100 || cheap) &&
		(s.value == 0 || slices.Contains(f.words, "%value")) && (s.width == 0 || slices.Contains(f.words, "{"))
}

// exceedsLimit reports whether the manual lets a command be refused for the size of its own arguments, or
// of a hash that cannot become a map.
func (r *round) exceedsLimit(c command) bool {
	longest, total := 0, 0
	for _, arg := range c.args {
		longest, total = max(longest, len(arg)), total+len(arg)
	}
	switch name := c.args[0]; {
	case longest > r.maxValue():
		return true
	case name == "SETRANGE":
		offset, _ := strconv.Atoi(c.args[2])
		return offset+longest > r.maxValue()
	case name == "XADD":
		return total > valueLimit
	case strings.HasPrefix(name, "H") && c.writes():
		return total > r.maxValue() || len(c.args) > keyLimit+2 && r.size.width > keyLimit ||
			!r.hasStructures() && max(r.size.value, r.size.stored) >= almostFull
	}
	return len(c.args) > elementLimit && len(c.keys) == 1 && c.writes()
}
