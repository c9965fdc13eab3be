package resp

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// eachRoute runs a test with a client of each kind of grid that carries batches out in its own way.
func eachRoute(t *testing.T, test func(t *testing.T, p *peer)) {
	t.Run("in memory", func(t *testing.T) {
		_, address := startCommands(t, CommandsConfig{})
		test(t, dialPeer(t, address))
	})
	t.Run("on disk", func(t *testing.T) {
		g, err := grid.Open(t.Context(), grid.Config{Name: "m1", Partitions: 4, Dir: t.TempDir(), Logger: quiet()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { g.Close() })
		_, address := startCommands(t, CommandsConfig{Grid: g})
		test(t, dialPeer(t, address))
	})
	t.Run("three members", func(t *testing.T) { test(t, dialPeer(t, startThree(t)[0])) })
}

// counting returns the replies of n commands that each add one to a number.
func counting(from, n int) (replies []string) {
	for i := range n {
		replies = append(replies, strconv.Itoa(from+i+1))
	}
	return replies
}

// Commands whose results together exceed one reply of a partition answer as they would one by one,
// in a pipeline and in MULTI.
func TestResultsBeyondOneReply(t *testing.T) {
	hash := "HSET h"
	for i := range 1000 {
		hash += fmt.Sprintf(" f%d %030d", i, i)
	}
	const size = 1_000_000
	large := strings.Repeat("x", size)
	eachRoute(t, func(t *testing.T, p *peer) {
		for _, x := range []struct {
			before   string
			commands []string
			replies  []string
		}{
			{hash, append(slices.Repeat([]string{"HINCRBY h n 1"}, 150), "HSET h n 7", "HINCRBY h n 1"), append(counting(0, 150), "0", "8")},
			{"SET s " + large, slices.Repeat([]string{"APPEND s y"}, 7), counting(size, 7)},
			{"SET {t}s " + large, append([]string{"SET {t}a 1"}, slices.Repeat([]string{"STRLEN {t}s"}, 7)...), append([]string{"+OK"}, slices.Repeat([]string{"1000000"}, 7)...)},
		} {
			for _, begin := range []string{"", "MULTI", "WATCH"} {
				key := strings.Fields(x.before)[1]
				p.pipeline(t, "DEL "+key, x.before)()
				commands, want := x.commands, strings.Join(x.replies, " ")
				if begin != "" {
					commands, want = slices.Concat([]string{"MULTI"}, commands, []string{"EXEC"}), "["+want+"]"
				}
				if begin == "WATCH" {
					p.check(t, "+OK", "WATCH", key)
				}
				replies := p.pipeline(t, commands...)()
				if begin != "" {
					replies = replies[len(replies)-1:]
				}
				if got := strings.Join(replies, " "); got != want {
					t.Errorf("%s %s …: the replies end with %s, want %s", begin, x.commands[0], got[max(0, len(got)-100):], want[max(0, len(want)-100):])
				}
			}
		}
	})
}

// A MULTI may have more keys than a plain command. One that is too large for its partition is refused with one error
// that names the limit.
func TestExecBeyondOneCommand(t *testing.T) {
	_, address := startCommands(t, CommandsConfig{})
	p := dialPeer(t, address)
	exec := func(n int, command func(i int) string) string {
		lines := []string{"MULTI"}
		for i := range n {
			lines = append(lines, command(i))
		}
		return p.pipeline(t, append(lines, "EXEC")...)()[n+1]
	}
	large := strings.Repeat("x", 1_000_000)
	if got := exec(9, func(i int) string { return fmt.Sprintf("SET {t}%d %s", i, large) }); !strings.HasPrefix(got, "-ERR") || !strings.Contains(got, "8 MiB") {
		t.Errorf("past 8 MiB: %.200s", got)
	}
	p.check(t, "0", "DBSIZE")
	exec(5000, func(i int) string { return fmt.Sprintf("SET {t}%d v", i) })
	p.check(t, "5000", "DBSIZE")
	if got := exec(5000, func(int) string { return "INCR n" }); !strings.HasSuffix(got, " 4999 5000]") {
		t.Errorf("many commands on one key: %.200s", got)
	}
}

// A command that the leader refuses does not fail its neighbours in the pipeline.
func TestARefusedCommandInAPipelineFailsAlone(t *testing.T) {
	half := strings.Repeat("v", space.MaxValueBytes/2+1)
	wide := "HSET {t}h a " + half + " b " + half
	p := dialPeer(t, startThree(t)[0])
	replies := p.pipeline(t, "INCR {t}n", "INCR {t}n", wide, "INCR {t}n")()
	if refusal := replies[2]; !strings.Contains(refusal, "maximum allowed size") || !slices.Equal(slices.Delete(replies, 2, 3), counting(0, 3)) {
		t.Errorf("the replies are %s, and for HSET %s", replies, refusal)
	}
}

// A command on very many keys answers for all of them, and takes memory near its own size.
func TestCommandsOnVeryManyKeys(t *testing.T) {
	if !memorytest.Alone(t) {
		return
	}
	_, address := startCommands(t, CommandsConfig{})
	p := dialPeer(t, address)
	const n = 100_000
	var keys, pairs []string
	var values strings.Builder
	for i := range n {
		key := strconv.Itoa(i)
		if keys = append(keys, key); i%2 == 0 {
			pairs = append(pairs, key, key)
			fmt.Fprintf(&values, "%q ", key)
		} else {
			values.WriteString("nil ")
		}
	}
	for _, x := range []struct {
		name  string
		args  []string
		reply string
	}{
		{"MSET", pairs, "+OK"},
		{"EXISTS", keys, strconv.Itoa(n / 2)},
		{"MGET", keys, "[" + strings.TrimSpace(values.String()) + "]"},
		{"DEL", keys, strconv.Itoa(n / 2)},
	} {
		if got, err := p.call(append([]string{x.name}, x.args...)...); err != nil || got != x.reply {
			t.Errorf("%s: %.100s, %v", x.name, got, err)
		}
	}
	p.check(t, "0", "DBSIZE")

	const mostPerKey = 600
	del := append([]string{"DEL"}, keys...)
	memorytest.EmptyPools() // of batches that have grown already
	if perKey := memorytest.Allocated(mostPerKey*n, func() { p.check(t, "0", del...) }) / n; perKey > mostPerKey {
		t.Errorf("DEL has allocated %d bytes for each key; it takes about 370 in place, and 1,120 through the log", perKey)
	}
}
