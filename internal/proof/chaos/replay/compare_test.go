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

func isSizeError(r reply) bool { return r.Failed() && sizeError.MatchString(r.Text) }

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
		if c.got.Null && want.Null {
			return true
		}
	}
	return compareReplies(normalize(name, c.got), normalize(name, want)) == 0
}

func near(a, b reply, tolerance int64) bool {
	x, _ := strconv.ParseInt(a.Text, 10, 64)
	y, _ := strconv.ParseInt(b.Text, 10, 64)
	return compareReplies(a, b) == 0 || a.Kind == b.Kind && min(x, y) > 0 && max(x-y, y-x) < tolerance
}

func compareReplies(a, b reply) int {
	switch {
	case a.Null && !b.Null:
		return -1
	case b.Null && !a.Null:
		return 1
	}
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Text, b.Text), slices.CompareFunc(a.Items, b.Items, compareReplies))
}

func normalize(name string, r reply) reply {
	switch name {
	case "KEYS", "HKEYS", "HVALS", "HRANDFIELD", "SMEMBERS", "SINTER", "SUNION", "SDIFF", "SPOP", "SRANDMEMBER", "ZRANDMEMBER":
		return sorted(r, 1)
	case "HGETALL":
		return sorted(r, 2)
	case "SSCAN":
		if len(r.Items) == 2 {
			r.Items = []reply{r.Items[0], sorted(r.Items[1], 1)}
		}
	case "HSCAN", "ZSCAN":
		if len(r.Items) == 2 {
			r.Items = []reply{r.Items[0], sorted(r.Items[1], 2)}
		}
	case "HINCRBY", "HINCRBYFLOAT":
		if strings.HasPrefix(r.Text, "WRONGTYPE") || strings.HasPrefix(r.Text, "ERR hash value is not") {
			r.Text = "no number"
		}
	case "XINFO", "XPENDING":
		return maskStream(name, r)
	}
	return r
}

// sorted sorts the items of a reply in groups of n.
func sorted(r reply, n int) reply {
	groups := slices.SortedFunc(slices.Chunk(r.Items, n), func(a, b []reply) int { return slices.CompareFunc(a, b, compareReplies) })
	r.Items = slices.Concat(groups...)
	return r
}

// maskStream removes times, the figures of the radix tree, and a lag that is negative or unknown.
func maskStream(name string, r reply) reply {
	items, label := make([]reply, len(r.Items)), ""
	for i, item := range r.Items {
		isTime := item.Kind == ':' && (label == "idle" || len(item.Text) >= 13 || name == "XPENDING" && i == 2)
		noLag := label == "lag" && (item.Null || strings.HasPrefix(item.Text, "-"))
		if !isTime && !noLag && !strings.HasPrefix(label, "radix-tree-") {
			items[i] = maskStream(name, item)
		}
		label = item.Text
	}
	r.Items = items
	return r
}
