package processingunit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/admin/timers"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Needs adds rules to [Unit.WorkerRules] for what the unit's code does beyond its declarations, such as
// "publish:prices" or "write:prices". It grants nothing. It panics if a rule is malformed.
func (u *Unit) Needs(rules ...string) {
	parsed, err := access.ParseRules(rules...)
	if err != nil {
		panic(fmt.Sprintf("processingunit: unit %q: %v", u.name, err))
	}
	u.declare(func() { u.mu.needs = append(u.mu.needs, parsed...) })
}

// declare is add for what may be declared more than once.
func (u *Unit) declare(add func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.deploying {
		panic(fmt.Sprintf("processingunit: unit %q is deployed, so it is too late to declare what it uses", u.name))
	}
	add()
}

// WorkerRules returns the sorted rules that a user of a secured grid needs to run the unit as a worker. They cover
// what has been declared so far, and of the internal spaces only the unit's own keys. A program of member.Main
// prints them with --print-rules.
//
// It fails if no rule can name something that is declared, such as a key with a blank in it.
func (u *Unit) WorkerRules() ([]string, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	rules := append(access.Rules{{Right: access.Call, Name: u.name}, {Right: access.Run, Name: u.name}}, u.mu.rules...)
	for p := range u.mu.added {
		rules = append(rules, u.rulesFor(p)...)
	}
	for _, r := range rules {
		var parsed access.Rule
		if parsed.UnmarshalText([]byte(r.String())) != nil || parsed != r || strings.HasSuffix(r.Name, "*") {
			return nil, fmt.Errorf("processingunit: unit %q needs %q, which is no valid rule or covers too much (leave blanks, commas and * out of names and key prefixes)", u.name, r)
		}
	}
	rules = append(rules, u.mu.needs...)
	slices.SortFunc(rules, func(a, b access.Rule) int { return strings.Compare(a.String(), b.String()) })
	var texts []string
	for i := 0; i < len(rules); {
		r, others := rules[i], slices.Delete(slices.Clone(rules), i, i+1)
		if others.Allow(access.Need{Right: r.Right, Name: r.Name, Key: []byte(r.Prefix)}) {
			rules = others
			continue
		}
		texts, i = append(texts, r.String()), i+1
	}
	return texts, nil
}

// rulesFor returns the rules that follow from the kind and the name of a part.
func (u *Unit) rulesFor(p part) access.Rules {
	write := func(space, prefix string) access.Rule {
		return access.Rule{Right: access.Write, Name: space, Prefix: prefix}
	}
	switch watches := watchPrefix(u.name); p.what {
	case "space":
		return access.Rules{{Right: access.Own, Name: p.name}}
	case "view":
		return access.Rules{{Right: access.Read, Name: p.name}}
	case "claim":
		return access.Rules{{Right: access.Own, Name: p.name + "-dead"}}
	case "timer":
		queue := timers.QueueOf(u.name, p.name)
		return access.Rules{{Right: access.Own, Name: string(queue)}, {Right: access.Own, Name: queue.Dead()}}
	case "schedule":
		return access.Rules{write(taskSpace, jobstate.ScheduleKey(u.name, ""))}
	case "watch":
		return access.Rules{write(taskSpace, watches), write(taskSpace, cursorPrefix+watches), write(deadChangeSpace, watches)}
	}
	return nil
}
