//go:build proof

package replay

import (
	"errors"
	"slices"
	"strings"
	"time"
)

// reduceTime limits the reduction of one round.
const reduceTime = 10 * time.Second

// reduce sends the requests of a failed round again from a single client. If they still fail, it removes
// ever smaller runs of commands while they do, and describes what is left. Otherwise it returns nothing.
func (s *stage) reduce(r *round, m *model) (report string) {
	requests := append([]*request{r.fill}, slices.Concat(r.writers...)...)
	type place struct{ request, command int }
	followsDirectly := func(i int, places []place) bool { return i > 0 && places[i-1].request == places[i].request-1 }
	fails := func(places []place) bool {
		var list []*request
		for i, p := range places {
			q := requests[p.request]
			if i == 0 || places[i-1].request != p.request {
				list = append(list, &request{kind: q.kind, guard: q.guard, declared: q.declared, pipelined: q.pipelined && followsDirectly(i, places), alone: true})
			}
			c, last := q.commands[p.command], list[len(list)-1]
			c.got = reply{}
			last.commands = append(last.commands, c)
		}
		trial := *r
		trial.fill, trial.writers, trial.readers, trial.sent, trial.logKey = &request{kind: pipeline}, [][]*request{list}, nil, nil, ""
		s.play(&trial, func() {})
		_, err := trial.check(m)
		if err == nil || errors.Is(err, errUndecided) {
			return false
		}
		lines := []string{"", "One client fails with only these requests:"}
		for _, q := range list {
			lines = append(lines, describe(q, q.commands))
		}
		report = strings.Join(lines, "\n")
		return true
	}
	var kept []place
	for i, q := range requests {
		for j := range q.commands {
			kept = append(kept, place{i, j})
		}
	}
	if r.faults || r.size != (size{}) || !fails(kept) {
		return ""
	}
	deadline := time.Now().Add(reduceTime)
	for n := len(kept) / 2; n > 0; n /= 2 {
		for end := len(kept); end > 0 && time.Now().Before(deadline); end -= n {
			if fewer := slices.Concat(kept[:max(end-n, 0)], kept[end:]); fails(fewer) {
				kept = fewer
			}
		}
	}
	return report
}
