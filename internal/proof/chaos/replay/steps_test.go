//go:build proof

package replay

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// never is the end of a step whose outcome is unknown: it may take effect at any later time, or not at all.
const never = time.Duration(math.MaxInt64)

// outcome is what a reply says about the effect of its request.
type outcome int

const (
	done    outcome = iota // also with an error that Redis must give too
	refused                // without effect, because of contention, load or a failure
	unknown
)

func outcomeOf(r reply) outcome {
	word, _, _ := strings.Cut(r.Text, " ")
	switch {
	case r.Kind == 0, r.Failed() && word == "INDETERMINATE":
		return unknown
	case !r.Failed():
		return done
	case slices.Contains([]string{"TRYAGAIN", "CLUSTERDOWN", "UNBLOCKED", "OOM"}, word),
		strings.HasPrefix(r.Text, "ERR the script ran for more than"):
		return refused
	}
	return done
}

// step is a sequence of commands that no other client may interrupt.
type step struct {
	request  *request
	commands []command
	end      time.Duration
	keys     []int // ascending indexes in the round's keys
	writes   bool
	optional bool  // it may have had no effect, and has no reply
	after    []int // steps that precede it because of a pipeline or the log
}

func (s *step) sharesKey(other *step) bool {
	return slices.ContainsFunc(s.keys, func(k int) bool {
		_, found := slices.BinarySearch(other.keys, k)
		return found
	})
}

// history is the steps of a round.
type history struct {
	*round
	steps    []*step
	outcomes [unknown + 1]int // commands by their outcome
}

// newHistory divides the requests of a round into steps. It returns an error for what is wrong in any order.
func newHistory(r *round) (*history, error) {
	h := &history{round: r}
	var log []string
	if r.logKey != "" {
		log = strings.Fields(r.sent[len(r.sent)-1].commands[0].got.Text)
	}
	for _, q := range r.sent {
		if !q.kind.atomic() {
			h.addPlain(q)
		} else if err := h.addTransaction(q, slices.Contains(log, q.logEntry)); err != nil {
			return h, fmt.Errorf("%w: %v\n%s", err, q.got, describe(q, q.commands))
		}
	}
	h.orderPipelines()
	previous := -1
	for i, entry := range log {
		n := slices.IndexFunc(h.steps, func(s *step) bool { return s.request.logEntry == entry })
		switch {
		case n < 0:
			return h, fmt.Errorf("the log has %q, which nobody appended", entry)
		case slices.Contains(log[:i], entry):
			return h, fmt.Errorf("a transaction is in the log twice\n%v", h.steps[n])
		case previous >= 0:
			h.steps[n].after = append(h.steps[n].after, previous)
		}
		previous = n
	}
	return h, nil
}

// orderPipelines puts the steps of a request after those of the requests that were sent before it in one pipeline.
func (h *history) orderPipelines() {
	for n, s := range h.steps {
		for q := s.request.previous; q != nil; q = q.previous {
			for i, e := range h.steps[:n] {
				if e.request == q && e.end != never {
					s.after = append(s.after, i)
				}
			}
		}
	}
}

func (h *history) add(q *request, o outcome, commands ...command) *step {
	s := &step{request: q, commands: commands, end: q.end}
	if o == unknown {
		s.end = never
	}
	keys := slices.Clone(q.guard.keys)
	for _, c := range commands {
		s.writes = s.writes || c.writes()
		if keys = append(keys, c.keys...); c.keyspace {
			keys = append(keys, h.keys...)
		}
	}
	for _, key := range keys {
		s.keys = append(s.keys, h.index[key])
	}
	slices.Sort(s.keys)
	s.keys = slices.Compact(s.keys)
	h.steps = append(h.steps, s)
	return s
}

func (h *history) addTransaction(q *request, logged bool) error {
	o := outcomeOf(q.got)
	switch {
	case q.kind == discarded, o == done && q.got.Failed() && (q.beyond || slices.ContainsFunc(q.commands, h.exceedsLimit)):
		o = refused
	case q.kind == watched && q.got.Null:
		if o = refused; !h.faults && !h.writtenDuring(q, q.guard.keys[0]) {
			return fmt.Errorf("nobody wrote %s, but its watch failed", q.guard.keys[0])
		}
	case o == done && len(q.got.Items) != len(q.commands):
		return fmt.Errorf("a %s within the limits failed", q.kind)
	}
	h.outcomes[o] += len(q.commands)
	switch {
	case o == refused && logged:
		return fmt.Errorf("a refused %s is in the log", q.kind)
	case o == done && !logged && q.logEntry != "":
		return fmt.Errorf("an acknowledged %s is not in the log", q.kind)
	case o == done, o == unknown && (logged || q.logEntry == ""):
		h.add(q, o, q.commands...)
	}
	return nil
}

// writtenDuring reports whether another request may have written a key while q ran.
func (h *history) writtenDuring(q *request, key string) bool {
	return slices.ContainsFunc(h.sent, func(other *request) bool {
		return other != q && other.call <= q.end && slices.ContainsFunc(other.commands, func(c command) bool {
			return c.writes() && slices.Contains(c.keys, key) && (other.end >= q.call || outcomeOf(c.got) == unknown)
		})
	})
}

// addPlain adds a step for each command, or one for all if nothing can have come between them.
func (h *history) addPlain(q *request) {
	var commands []command
	for _, c := range q.commands {
		o := outcomeOf(c.got)
		// Below this level, a pipeline is documented to fail once it has returned 4 MiB of values. That
		// takes more than four commands. Values that a write returns only to the port count too.
		if h.level < space.LevelAtomic && h.size.commands > 4 && isSizeError(c.got) {
			o = refused
		}
		if h.outcomes[o]++; o == done || o == unknown && c.writes() {
			commands = append(commands, c)
		}
	}
	if q.alone && h.outcomes[unknown] == 0 {
		h.add(q, done, commands...)
		return
	}
	first := len(h.steps)
	for _, c := range commands {
		earlier := h.steps[first:]
		parts := h.divide(c)
		registers := h.mayHaveLostItsEntry(q, c)
		if registers {
			parts = append(parts, command{args: []string{"XGROUP", "CREATECONSUMER", c.keys[0], c.args[2], c.args[3]}, keys: c.keys})
		}
		for n, part := range parts {
			s := h.add(q, outcomeOf(c.got), part)
			s.optional = registers && n == len(parts)-1
			for i, e := range earlier {
				if e.end != never && (h.ordered() && len(e.keys) > 0 && len(s.keys) > 0 || e.sharesKey(s)) {
					s.after = append(s.after, first+i)
				}
			}
		}
	}
}

// mayHaveLostItsEntry reports whether c is an XREADGROUP that got nothing while another client wrote its
// stream. If it saw an entry first, it is documented to create its consumer, which Redis 7.0 does not.
func (h *history) mayHaveLostItsEntry(q *request, c command) bool {
	return c.args[0] == "XREADGROUP" && c.got.Null && h.writtenDuring(q, c.keys[0])
}

// divide returns the atomic parts of a command outside a transaction.
func (h *history) divide(c command) (parts []command) {
	name := c.args[0]
	isPop := slices.Contains([]string{"BLPOP", "BRPOP", "BZPOPMIN", "BZPOPMAX"}, name)
	if len(c.keys) < 2 || !isPop && (h.ordered() || name != "MGET" && name != "MSET") {
		return []command{c}
	}
	for i, key := range c.keys {
		part := keyed(name, key)
		switch part.got = c.got; {
		case name == "MGET" && len(c.got.Items) == len(c.keys):
			part.got.Items = c.got.Items[i : i+1]
		case slices.Contains(c.keys[i+1:], key):
			continue
		case name == "MSET":
			part.args = append(part.args, c.args[2+2*i])
		case c.got.Failed() && outcomeOf(c.got) == done:
			if isPop && strings.HasPrefix(c.got.Text, "WRONGTYPE") { // the reply does not name the key
				return nil
			}
		case len(c.got.Items) > 0 && c.got.Items[0].Text != key: // a pop chooses its key before it pops
			continue
		default:
			part.args = append(part.args, c.args[len(c.args)-1])
		}
		parts = append(parts, part)
	}
	return parts
}
