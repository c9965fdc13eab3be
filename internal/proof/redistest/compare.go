package redistest

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

const (
	databases = 16
	// expirySkew is how far two expiries may differ. A grid counts a lease from the moment at which it applies the write.
	expirySkew = time.Minute
)

// derivedFields are those of XINFO STREAM that depend on how a server keeps a stream, or that not all servers have.
var derivedFields = []string{"radix-tree-keys", "radix-tree-nodes", "active-time", "lag"}

// Compare ends the test unless got has the same keys as want in all databases, with the same types, values and expiries,
// and the same groups, consumers and pending entries. It returns the number of keys and the largest difference of an
// expiry, and leaves database 0 selected.
func Compare(want, got *Conn) (keys int, skew time.Duration) {
	want.tb.Helper()
	for db := databases - 1; db >= 0; db-- {
		want.Do("SELECT", db)
		got.Do("SELECT", db)
		size := want.Do("DBSIZE").(int64)
		if other := got.Do("DBSIZE"); other != size {
			want.tb.Fatalf("database %d has %d keys, want %d", db, other, size)
		}
		for cursor := "0"; ; {
			page := want.Do("SCAN", cursor, "COUNT", pipelineCommands/2).([]any)
			skew = max(skew, CompareKeys(want, got, stringsOf(page[1])...))
			if cursor = page[0].(string); cursor == "0" {
				break
			}
		}
		keys += int(size)
	}
	return keys, skew
}

// CompareKeys is Compare for some keys of the selected databases.
func CompareKeys(want, got *Conn, keys ...string) (skew time.Duration) {
	want.tb.Helper()
	wanted, found := want.contents(keys), got.contents(keys)
	for i, key := range keys {
		a, b := found[i], wanted[i]
		apart := time.Duration(max(a.expiry-b.expiry, b.expiry-a.expiry)) * time.Millisecond
		if skew = max(skew, apart); apart > expirySkew || (a.expiry < 0) != (b.expiry < 0) {
			want.tb.Fatalf("%q expires at %d, want %d", key, a.expiry, b.expiry)
		}
		if a.value != b.value {
			at := 0
			for at < min(len(a.value), len(b.value)) && a.value[at] == b.value[at] {
				at++
			}
			at = max(at-100, 0)
			want.tb.Fatalf("%q differs; from byte %d of its description on it has\n%.300s, want\n%.300s", key, at, a.value[at:], b.value[at:])
		}
	}
	return skew
}

type content struct {
	value  string
	expiry int64
}

func (c *Conn) contents(keys []string) []content {
	for _, key := range keys {
		c.Queue("TYPE", key)
	}
	types := c.Flush()
	for i, key := range keys {
		c.Queue("PEXPIRETIME", key)
		switch types[i] {
		case "list":
			c.Queue("LRANGE", key, 0, -1)
		case "set":
			c.Queue("SMEMBERS", key)
		case "zset":
			c.Queue("ZRANGE", key, 0, -1, "WITHSCORES")
		case "hash":
			c.Queue("HGETALL", key)
		case "stream":
			c.Queue("XINFO", "STREAM", key, "FULL", "COUNT", 0)
		default:
			c.Queue("GET", key)
		}
	}
	replies, all := c.Flush(), make([]content, len(keys))
	for i := range all {
		all[i] = content{fmt.Sprintf("%s %q", types[i], normal(types[i].(string), replies[2*i+1])), replies[2*i].(int64)}
	}
	return all
}

// normal removes from a value what servers may answer differently: order, the digits of scores, and derivedFields.
func normal(kind string, value any) any {
	switch kind {
	case "set":
		return slices.Sorted(slices.Values(stringsOf(value)))
	case "hash":
		fields := map[string]string{}
		for pair := range slices.Chunk(stringsOf(value), 2) {
			fields[pair[0]] = pair[1]
		}
		return fields
	case "zset":
		items := stringsOf(value)
		for i := 1; i < len(items); i += 2 {
			if score, err := strconv.ParseFloat(items[i], 64); err == nil {
				items[i] = fmt.Sprint(score)
			}
		}
		return items
	case "stream":
		return withoutDerived(value)
	}
	return value
}

func withoutDerived(value any) any {
	items, nested := value.([]any)
	if !nested {
		return fmt.Sprint(value)
	}
	var kept []any
	for i := 0; i < len(items); i++ {
		if name, _ := items[i].(string); slices.Contains(derivedFields, name) {
			i++
		} else {
			kept = append(kept, withoutDerived(items[i]))
		}
	}
	return kept
}

func stringsOf(reply any) []string {
	var all []string
	for _, item := range reply.([]any) {
		all = append(all, item.(string))
	}
	return all
}
