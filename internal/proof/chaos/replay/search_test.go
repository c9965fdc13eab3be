//go:build proof

package replay

import (
	"encoding/binary"
	"errors"
	"slices"
)

// A search gives up after this many positions, or this many steps on redis-server.
const (
	maxPositions   = 200_000
	maxTransitions = 20_000
)

var errUndecided = errors.New("the round is undecided")

// search looks for a serial order by backtracking, as the linearizability check of Wing and Gong does. It
// remembers the positions that failed, and tries different orders only for steps that conflict.
type search struct {
	*history
	model       *model
	placed      []byte // 1 for each step in order
	order       []int
	visited     map[string]bool
	transitions map[string]transition

	// The longest order that could not go on, and the steps that gave other replies after it.
	longest  []int
	rejected []rejection
}

type rejection struct {
	step *step
	transition
}

// check returns the history of a round that was played. The error is nil if that has a serial order, and
// otherwise errUndecided or the report of a difference.
func (r *round) check(m *model) (*history, error) {
	h, err := newHistory(r)
	if err != nil {
		return h, err
	}
	m.begin(r)
	s := &search{history: h, model: m, placed: make([]byte, len(h.steps)), visited: map[string]bool{}, transitions: map[string]transition{}}
	switch {
	case s.extend(make([]int, len(h.keys))):
		return h, nil
	case s.exhausted() || slices.ContainsFunc(h.steps, hasUnknownChoice):
		return h, errUndecided
	}
	return h, errors.New(s.report())
}

// hasUnknownChoice reports whether a step may have popped a member that no reply names.
func hasUnknownChoice(s *step) bool {
	return s.end == never && slices.ContainsFunc(s.commands, func(c command) bool { return c.args[0] == "SPOP" && len(c.args) == 2 })
}

func (s *search) exhausted() bool {
	return len(s.visited) >= maxPositions || len(s.transitions) >= maxTransitions
}

// extend reports whether the order can be completed from a state of the keys.
func (s *search) extend(state []int) bool {
	candidates, complete := s.candidates()
	if complete {
		return true
	}
	position := slices.Clone(s.placed)
	for _, n := range state {
		position = binary.AppendUvarint(position, uint64(n))
	}
	if s.visited[string(position)] || s.exhausted() {
		return false
	}
	s.visited[string(position)] = true
	// A read that fits now changes nothing for the others, so no later place needs to be tried.
	for _, n := range candidates {
		if !s.steps[n].writes && s.apply(n, state).difference == "" {
			return s.place(n, state)
		}
	}
	var rejected []rejection
	for _, n := range candidates {
		if s.steps[n].optional && s.place(n, state) {
			return true
		}
		t := s.apply(n, state)
		if t.difference != "" {
			rejected = append(rejected, rejection{s.steps[n], t})
			continue
		}
		next := slices.Clone(state)
		for i, k := range s.steps[n].keys {
			next[k] = t.states[i]
		}
		if (s.steps[n].end != never || !slices.Equal(next, state)) && s.place(n, next) {
			return true
		}
	}
	if len(s.order) >= len(s.longest) {
		s.longest, s.rejected = slices.Clone(s.order), rejected
	}
	return false
}

func (s *search) place(n int, next []int) bool {
	s.placed[n], s.order = 1, append(s.order, n)
	found := s.extend(next)
	s.placed[n], s.order = 0, s.order[:len(s.order)-1]
	return found
}

// candidates returns the steps to try next. They are a persistent set: the open step that ended first, and
// transitively the steps that had begun by then and conflict with a member or must precede it. Every other
// step commutes with them, and can be placed later.
func (s *search) candidates() (ready []int, complete bool) {
	first, end := 0, never
	for n, x := range s.steps {
		if s.placed[n] == 0 && x.end < end {
			first, end = n, x.end
		}
	}
	if end == never {
		return nil, true
	}
	var open []int
	for n, x := range s.steps {
		if s.placed[n] == 0 && x.request.call <= end && n != first {
			open = append(open, n)
		}
	}
	for queue := []int{first}; len(queue) > 0; queue = queue[1:] {
		x := s.steps[queue[0]]
		waits := slices.IndexFunc(x.after, func(n int) bool { return s.placed[n] == 0 })
		if waits < 0 {
			ready = append(ready, queue[0])
		}
		open = slices.DeleteFunc(open, func(n int) bool {
			needed := waits >= 0 && n == x.after[waits] || waits < 0 && (x.writes || s.steps[n].writes) && x.sharesKey(s.steps[n])
			if needed {
				queue = append(queue, n)
			}
			return needed
		})
	}
	return ready, false
}

// apply asks the model once for each step and state of its keys.
func (s *search) apply(n int, state []int) transition {
	id := binary.AppendUvarint(nil, uint64(n))
	for _, k := range s.steps[n].keys {
		id = binary.AppendUvarint(id, uint64(state[k]))
	}
	t, known := s.transitions[string(id)]
	if !known {
		t = s.model.apply(s.steps[n], state)
		s.transitions[string(id)] = t
	}
	return t
}
