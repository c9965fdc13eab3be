//go:build proof

package sites

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// maxFaults is the number of faults that a failed check prints.
const maxFaults = 10

// call is what a client knows of one write.
type call struct {
	begun, acknowledged time.Time // acknowledged is zero after an error
	refused             bool      // the error says that it had no effect
}

// errNoEffect is the outcome of a removal that has found nothing.
var errNoEffect = errors.New("there was nothing to remove")

func callOf(begun time.Time, err error) call {
	if err == nil {
		return call{begun: begun, acknowledged: time.Now()}
	}
	return call{begun: begun, refused: errors.Is(err, errNoEffect) || errors.Is(err, grid.ErrUnavailable) && !errors.Is(err, grid.ErrIndeterminate)}
}

// ledger is the clients' record of one round. Each write adds or removes a fact of its own, or adds 1 to a counter.
type ledger struct {
	mu             sync.Mutex
	added, removed map[string]call
	counted        map[string][]call
}

func newLedger() *ledger {
	return &ledger{added: map[string]call{}, removed: map[string]call{}, counted: map[string][]call{}}
}

func (l *ledger) edit(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

// due says which acknowledged writes must have survived.
type due func(call) bool

func always(call) bool { return true }

// judge lists the writes that are lost, doubled, or there although they were refused or never made. The loads must have stopped.
// mayRepeat names a counter whose writes may be both in a tail and at the new primary.
func (l *ledger) judge(h holdings, due due, mayRepeat string) (faults []string) {
	needed := func(c call) bool { return !c.acknowledged.IsZero() && due(c) }
	for fact, add := range l.added {
		remove, tried := l.removed[fact]
		switch n := h.facts[fact]; {
		case n > 1:
			faults = append(faults, fmt.Sprintf("%s is there %d times", fact, n))
		case n == 1 && add.refused:
			faults = append(faults, fact+" is there, although it was refused")
		case n == 1 && needed(remove):
			faults = append(faults, fmt.Sprintf("the removal of %s is lost, acknowledged at %s", fact, remove.acknowledged.UTC()))
		case n == 0 && needed(add) && (!tried || remove.refused):
			faults = append(faults, fmt.Sprintf("%s is lost, acknowledged at %s", fact, add.acknowledged.UTC()))
		}
	}
	for fact, n := range h.facts {
		if _, known := l.added[fact]; !known && n > 0 {
			faults = append(faults, fact+" was never written")
		}
	}
	for key, calls := range l.counted {
		var least, most int64
		for _, c := range calls {
			if needed(c) {
				least++
			}
			if !c.refused {
				most++
			}
		}
		if n := h.counters[key]; n < least || n > most && key != mayRepeat {
			faults = append(faults, fmt.Sprintf("counter %s is %d, want %d to %d", key, n, least, most))
		}
	}
	return faults
}

// judgeEntries lists the accounts whose balance is not the sum of their transfers, and the entries that have gained or lost a lease.
func judgeEntries(s state) (faults []string) {
	balances := map[string]int64{}
	for key, e := range s {
		if e.leased != strings.HasPrefix(key, leaseSpace+"/") {
			faults = append(faults, fmt.Sprintf("%s has a lease: %t", key, e.leased))
		}
		switch {
		case !strings.HasPrefix(key, bankSpace+"/"):
		case e.From == "":
			balances[e.ID] -= e.N
		default:
			balances[e.From] -= e.N
			balances[e.To] += e.N
		}
	}
	for account, missing := range balances {
		if missing != 0 {
			faults = append(faults, fmt.Sprintf("the balance of %s is %d below its transfers", account, missing))
		}
	}
	return faults
}

func (s *stage) failOn(what string, faults ...[]string) {
	s.Helper()
	if all := slices.Sorted(slices.Values(slices.Concat(faults...))); len(all) > 0 {
		s.Fatalf("round %d, %s: %d faults:\n%s", s.rounds, what, len(all), strings.Join(all[:min(len(all), maxFaults)], "\n"))
	}
}

// audit judges a state of the primary: earlier rounds are unchanged, transactions are whole, and the writes that are due are there.
func (s *stage) audit(what string, l *ledger, now state, due due) {
	s.Helper()
	round := now.without(s.settled)
	s.failOn(what, s.settled.differences(now, true), judgeEntries(round), l.judge(round.holdings(), due, ""))
}

// The judge finds each kind of fault, and accepts either outcome of a write whose answer was lost.
func TestTheJudge(t *testing.T) {
	acknowledged, refused, unknown := callOf(time.Now(), nil), callOf(time.Now(), grid.ErrUnavailable), callOf(time.Now(), grid.ErrIndeterminate)
	l := &ledger{
		added:   map[string]call{"a/op1": acknowledged, "a/op2": refused, "a/op3": unknown, "a/op4": acknowledged, "a/list op5": acknowledged},
		removed: map[string]call{"a/op4": acknowledged},
		counted: map[string][]call{"a/n": {acknowledged, refused, unknown}},
	}
	for want, change := range map[string]func(state){
		"":                          func(s state) { s["a/op3"], s["a/n"] = entry{}, entry{item: item{N: 2}} },
		"a/op1 is lost":             func(s state) { delete(s, "a/op1") },
		"although it was refused":   func(s state) { s["a/op2"] = entry{} },
		"removal of a/op4 is lost":  func(s state) { s["a/op4"] = entry{} },
		"is there 2 times":          func(s state) { s["a/list"] = entry{elements: "op5 op5"} },
		"never written":             func(s state) { s["a/op9"] = entry{} },
		"is 0, want 1 to 2":         func(s state) { delete(s, "a/n") },
		"is 3, want 1 to 2":         func(s state) { s["a/n"] = entry{item: item{N: 3}} },
		"has a lease: false":        func(s state) { s[leaseSpace+"/x"] = entry{} },
		"is -7 below its transfers": func(s state) { s[bankSpace+"/x"] = entry{item: item{ID: "x", N: 7}} },
	} {
		s := state{"a/op1": {}, "a/list": {elements: "op5"}, "a/n": {item: item{N: 1}}}
		change(s)
		faults := append(l.judge(s.holdings(), always, ""), judgeEntries(s)...)
		if got := strings.Join(faults, "\n"); len(faults) != min(len(want), 1) || !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
