//go:build proof

package replay

import (
	"slices"
	"strconv"
	"time"
)

// callEach is the script that runs drawn commands. Each is preceded by the number of its arguments.
const callEach = `local replies, i = {}, 1
while i <= #ARGV do
	local n = tonumber(ARGV[i])
	replies[#replies+1] = redis.pcall(unpack(ARGV, i+1, i+n))
	i = i+n+1
end
return replies`

// client is a connection to one member, for one round.
type client struct {
	*conn
	member int
	start  time.Time // of the round
}

// perform sends requests as one pipeline, and records their replies and times. It returns an error if the connection broke.
func (c *client) perform(requests ...*request) error {
	call := time.Since(c.start)
	if q := requests[0]; q.kind == watched {
		replies, err := c.send([]string{"WATCH", q.guard.keys[0]}, q.guard.args)
		if q.guard.got = replies[1]; err != nil || replies[0].Failed() || outcomeOf(replies[1]) != done {
			q.kind = multi
			c.send([]string{"UNWATCH"})
		}
	}
	var lines [][]string
	starts := []int{0}
	for _, q := range requests {
		lines = append(lines, q.encode()...)
		starts = append(starts, len(lines))
	}
	replies, err := c.send(lines...)
	end := time.Since(c.start)
	for i, q := range requests {
		q.member, q.call, q.end = c.member, call, end
		q.record(replies[starts[i]:starts[i+1]])
	}
	return err
}

func (q *request) record(replies []reply) {
	if q.kind.atomic() {
		q.got = replies[len(replies)-1]
		replies = q.got.Items
	}
	for i := range min(len(replies), len(q.commands)) {
		q.commands[i].got = replies[i]
	}
}

func (q *request) encode() (lines [][]string) {
	if q.kind == script {
		var keys, args []string
		for _, c := range q.commands {
			if q.declared {
				keys = append(keys, c.keys...)
			}
			args = append(append(args, strconv.Itoa(len(c.args))), c.args...)
		}
		slices.Sort(keys)
		keys = slices.Compact(keys)
		return [][]string{slices.Concat([]string{"EVAL", callEach, strconv.Itoa(len(keys))}, keys, args)}
	}
	for _, c := range q.commands {
		lines = append(lines, c.args)
	}
	switch q.kind {
	case discarded:
		return slices.Concat([][]string{{"MULTI"}}, lines, [][]string{{"DISCARD"}})
	case multi, watched:
		return slices.Concat([][]string{{"MULTI"}}, lines, [][]string{{"EXEC"}})
	}
	return lines
}

// readWhole returns the command that reads all of a key, by the name that TYPE has for it.
func readWhole(kind, key string) command {
	switch kind {
	case "hash":
		return keyed("HGETALL", key)
	case "list":
		return keyed("LRANGE", key, "0", "-1")
	case "set":
		return keyed("SMEMBERS", key)
	case "zset":
		return keyed("ZRANGE", key, "0", "-1", "WITHSCORES")
	case "stream":
		return keyed("XRANGE", key, "-", "+")
	}
	return keyed("GET", key)
}
