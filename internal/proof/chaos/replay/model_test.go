//go:build proof

package replay

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// These scripts stand in for commands whose result the grid was free to choose. They reply as the grid did
// if its choice was valid.
const (
	chosenMember = `if redis.call('sismember', ARGV[2], ARGV[3]) == 0 then return 'another member' end
		if ARGV[1] == 'SPOP' then redis.call('srem', ARGV[2], ARGV[3]) end return ARGV[3]`
	chosenKey     = `return redis.call('exists', ARGV[1]) == 1 and ARGV[1] or 'another key'`
	refusedAppend = `return redis.call('strlen', ARGV[1]) > tonumber(ARGV[2]) and {err=ARGV[3]} or 'it fits'`
)

// keyState is a key as RESTORE takes it. The zero value is an absent key.
type keyState struct {
	dump   string
	expiry int64 // Unix milliseconds, rounded so that the same step mostly gives the same state
}

// model runs steps on redis-server from any earlier state, which it saves with DUMP and sets with RESTORE.
// States of keys are numbered, and 0 is an absent key.
type model struct {
	t       *testing.T
	redis   *conn
	round   *round
	states  []keyState
	numbers map[keyState]int
	loaded  []int // the state of each key in the server
}

// transition is the result of a step.
type transition struct {
	states     []int    // of the step's keys afterwards
	difference string   // the first reply that differs, if any
	keys       []string // of that command
}

func startModel(t *testing.T) *model {
	programtest.Need(t, "redis-server")
	addresses, err := lab.FreePorts(t.Context(), 1)
	must(t, err)
	host, port, _ := net.SplitHostPort(addresses[0])
	dir := t.TempDir()
	// SORT compares bytes only in this locale.
	p, err := process.Start("redis", filepath.Join(dir, "stderr"), []string{"LC_ALL=C"},
		"redis-server", "--bind", host, "--port", port, "--save", "", "--dir", dir, "--logfile", "log")
	must(t, err)
	t.Cleanup(p.Kill)
	m := &model{t: t}
	await(t, "connect to redis-server", func(context.Context) error {
		c, err := net.Dial("tcp", addresses[0])
		if err != nil {
			return err
		}
		m.redis = newConn(c)
		t.Cleanup(func() { c.Close() })
		return loadScripts(m.redis, space.NewestLevel)
	})
	return m
}

func loadScripts(c *conn, level space.Level) error {
	var lines [][]string
	if level >= space.LevelEviction {
		lines = append(lines, []string{"FUNCTION", "LOAD", "REPLACE", library()})
	}
	for _, source := range scripts {
		lines = append(lines, []string{"SCRIPT", "LOAD", source})
	}
	_, err := c.run(lines...)
	return err
}

func (m *model) begin(r *round) {
	m.round, m.loaded = r, make([]int, len(r.keys))
	m.states, m.numbers = []keyState{{}}, map[keyState]int{{}: 0}
	_, err := m.redis.run(append(r.greeting(), []string{"FLUSHALL"})...)
	must(m.t, err)
}

// apply runs a step from a state of all keys. It uses MULTI, in which no command blocks.
func (m *model) apply(s *step, state []int) (t transition) {
	var lines [][]string
	for _, k := range s.keys {
		switch key, to := m.round.keys[k], m.states[state[k]]; state[k] {
		case m.loaded[k]:
		case 0:
			lines = append(lines, []string{"DEL", key})
		default:
			lines = append(lines, []string{"RESTORE", key, strconv.FormatInt(to.expiry, 10), to.dump, "REPLACE", "ABSTTL"})
		}
		m.loaded[k] = state[k]
	}
	commands := filter(s.commands, func(c command) bool { return !isSizeError(c.got) || !m.round.exceedsLimit(c) })
	// A watched key must still read the same, unless it is absent: it may have been absent at WATCH too.
	if q := s.request; q.kind == watched && state[m.round.index[q.guard.keys[0]]] != 0 {
		commands = slices.Insert(commands, 0, q.guard)
	}
	lines = append(lines, []string{"MULTI"})
	for _, c := range commands {
		lines = append(lines, m.translate(c))
	}
	lines = append(lines, []string{"EXEC"})
	last := len(lines) - 1
	if s.writes {
		for _, k := range s.keys {
			lines = append(lines, []string{"DUMP", m.round.keys[k]}, []string{"PEXPIRETIME", m.round.keys[k]})
		}
	}
	replies, err := m.redis.run(lines...)
	must(m.t, err)
	for i, k := range s.keys {
		if s.writes {
			m.loaded[k] = m.number(replies[last+1+2*i], replies[last+2+2*i])
		}
		t.states = append(t.states, m.loaded[k])
	}
	for i, c := range commands {
		if want := replies[last].Items[i]; s.end != never && !s.optional && !sameReply(c, want) {
			t.difference, t.keys = fmt.Sprintf("command %d of %d: %v, but Redis replies %v", i+1, len(commands), c, want), c.keys
			break
		}
	}
	return t
}

func (m *model) translate(c command) []string {
	switch name, chose := c.args[0], c.got.Kind == '$' && !c.got.Null; {
	case chose && (name == "SPOP" || name == "SRANDMEMBER"):
		return []string{"EVAL", chosenMember, "0", name, c.args[1], c.got.Text}
	case chose && name == "RANDOMKEY":
		return []string{"EVAL", chosenKey, "0", c.got.Text}
	case name == "APPEND" && isSizeError(c.got):
		return []string{"EVAL", refusedAppend, "0", c.args[1], strconv.Itoa(m.round.maxValue() - len(c.args[2])), c.got.Text}
	case name == "PFCOUNT" && len(c.args) == 2: // for one key, Redis would store the count in the value
		c.args = []string{name, c.args[1], c.args[1]}
		return m.translate(c)
	case c.scripted:
		return append([]string{"EVAL", "return redis.pcall(unpack(ARGV))", "0"}, c.args...)
	}
	return c.args
}

func (m *model) number(dump, expiry reply) int {
	at, _ := strconv.ParseInt(expiry.Text, 10, 64)
	state := keyState{dump.Text, at - at%100_000}
	if _, known := m.numbers[state]; !known {
		m.numbers[state], m.states = len(m.states), append(m.states, state)
	}
	return m.numbers[state]
}
