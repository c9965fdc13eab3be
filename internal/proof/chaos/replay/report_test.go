//go:build proof

package replay

import (
	"fmt"
	"slices"
	"strings"
)

// A report shows this many earlier steps, and this many commands of a step.
const (
	reportSteps    = 5
	reportCommands = 14
)

// report describes where the longest order ends: the steps that cannot come next, the last writes of their
// keys, and the last other step that had ended when they began.
func (s *search) report() string {
	if len(s.rejected) == 0 {
		return "the order of the log contradicts real time"
	}
	lines := []string{"no serial order gives these replies. The longest cannot go on with:"}
	keys := s.rejected[0].keys
	relevant := func(c command) bool {
		return len(keys) == 0 || c.keyspace || slices.ContainsFunc(c.keys, func(key string) bool { return slices.Contains(keys, key) })
	}
	show := func(x *step) string {
		if len(x.commands) > reportCommands {
			return describe(x.request, filter(x.commands, relevant))
		}
		return x.String()
	}
	for _, r := range s.rejected[:min(len(s.rejected), 3)] {
		lines = append(lines, "  "+r.difference, show(r.step))
	}
	lines = append(lines, "The steps before, latest first:")
	shown, lastRead := 0, true
	for _, n := range slices.Backward(s.longest) {
		switch x := s.steps[n]; {
		case shown == reportSteps:
		case x.writes && slices.ContainsFunc(x.commands, relevant):
			lines, shown = append(lines, show(x)), shown+1
		case lastRead && !x.request.alone && x.end < s.rejected[0].step.request.call:
			lines, lastRead = append(lines, show(x)), false
		}
	}
	return strings.Join(lines, "\n")
}

func (s *step) String() string { return describe(s.request, s.commands) }

func describe(q *request, commands []command) string {
	var parts []string
	if q.kind == watched {
		parts = append(parts, "watched "+q.guard.String())
	}
	shown := len(commands)
	if shown > reportCommands {
		shown = reportCommands / 2
	}
	for _, c := range commands[:shown] {
		parts = append(parts, c.String())
	}
	if shown < len(commands) {
		parts = append(parts, fmt.Sprintf("%d more", len(commands)-shown))
	}
	return fmt.Sprintf("    %s at m%d, %d to %d µs: %s", q.kind, q.member+1, q.call.Microseconds(), q.end.Microseconds(), strings.Join(parts, "; "))
}
