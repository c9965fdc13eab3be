//go:build proof

package replay

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var sizeError = regexp.MustCompile(`^ERR .*(exceeds|too large|too many|at most|more than|limit|split)`)

func isSizeError(r reply) bool { return r.failed() && sizeError.MatchString(r.text) }

// sameReply compares the grid's reply with that of Redis. It allows only for clocks and for the differences
// that docs/redis.md and docs/structures.md list.
func sameReply(c command, want reply) bool {
	name := c.args[0]
	switch name {
	case "TTL", "EXPIRETIME":
		return near(c.got, want, expiryStep/4)
	case "PTTL", "PEXPIRETIME":
		return near(c.got, want, 1000*expiryStep/4)
	case "BLMOVE", "BRPOPLPUSH": // the model runs them in MULTI, where their null has another type
		if c.got.null && want.null {
			return true
		}
	}
	return compareReplies(normalize(name, c.got), normalize(name, want)) == 0
}

func near(a, b reply, tolerance int64) bool {
	x, _ := strconv.ParseInt(a.text, 10, 64)
	y, _ := strconv.ParseInt(b.text, 10, 64)
	return compareReplies(a, b) == 0 || a.kind == b.kind && min(x, y) > 0 && max(x-y, y-x) < tolerance
}

func compareReplies(a, b reply) int {
	switch {
	case a.null && !b.null:
		return -1
	case b.null && !a.null:
		return 1
	}
	return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.text, b.text), slices.CompareFunc(a.items, b.items, compareReplies))
}

func normalize(name string, r reply) reply {
	switch name {
	case "KEYS", "HKEYS", "HVALS", "HRANDFIELD", "SMEMBERS", "SINTER", "SUNION", "SDIFF", "SPOP", "SRANDMEMBER", "ZRANDMEMBER":
		return sorted(r, 1)
	case "HGETALL":
		return sorted(r, 2)
	case "SSCAN":
		if len(r.items) == 2 {
			r.items = []reply{r.items[0], sorted(r.items[1], 1)}
		}
	case "HSCAN", "ZSCAN":
		if len(r.items) == 2 {
			r.items = []reply{r.items[0], sorted(r.items[1], 2)}
		}
	case "HINCRBY", "HINCRBYFLOAT":
		if strings.HasPrefix(r.text, "WRONGTYPE") || strings.HasPrefix(r.text, "ERR hash value is not") {
			r.text = "no number"
		}
	case "XINFO", "XPENDING":
		return maskStream(name, r)
	}
	return r
}

// sorted sorts the items of a reply in groups of n.
func sorted(r reply, n int) reply {
	groups := slices.SortedFunc(slices.Chunk(r.items, n), func(a, b []reply) int { return slices.CompareFunc(a, b, compareReplies) })
	r.items = slices.Concat(groups...)
	return r
}

// maskStream removes times, the figures of the radix tree, and a lag that is negative or unknown.
func maskStream(name string, r reply) reply {
	items, label := make([]reply, len(r.items)), ""
	for i, item := range r.items {
		isTime := item.kind == ':' && (label == "idle" || len(item.text) >= 13 || name == "XPENDING" && i == 2)
		noLag := label == "lag" && (item.null || strings.HasPrefix(item.text, "-"))
		if !isTime && !noLag && !strings.HasPrefix(label, "radix-tree-") {
			items[i] = maskStream(name, item)
		}
		label = item.text
	}
	r.items = items
	return r
}
