package connector

import (
	"testing"
	"time"
)

// A member runs a connector only with a current and unused term, leaves a healthy host alone, and
// claims a vacant connector in its turn.
func TestDecide(t *testing.T) {
	// Member b hosts another connector, so a is ranked before it.
	view := func(self, host string) *View {
		v := &View{Self: self, Candidates: []string{"a", "b"}, Leaving: []string{"drained"}, Assignments: []Assignment{{"other", "b", 1}}}
		if host != "" {
			v.Assignments = append(v.Assignments, Assignment{"x", host, 5})
		}
		return v
	}
	for name, c := range map[string]struct {
		view  *View
		local localState
		want  action
	}{
		"vacant":                {view("a", ""), localState{wanted: true}, actionClaim},
		"vacant, second":        {view("b", ""), localState{wanted: true}, actionWait},
		"vacant for long":       {view("b", ""), localState{wanted: true, vacantFor: time.Second}, actionClaim},
		"unknown kind":          {view("a", ""), localState{}, actionNone},
		"not admitted":          {view("", ""), localState{wanted: true}, actionNone},
		"leaving itself":        {view("drained", ""), localState{wanted: true, vacantFor: time.Hour}, actionNone},
		"healthy host":          {view("a", "b"), localState{wanted: true, vacantFor: time.Hour}, actionNone},
		"silent host":           {view("a", "gone"), localState{wanted: true}, actionTakeOver},
		"drained host":          {view("a", "drained"), localState{wanted: true}, actionClaim},
		"granted":               {view("a", "a"), localState{wanted: true, term: 4}, actionStart},
		"running":               {view("a", "a"), localState{wanted: true, running: true, term: 5}, actionNone},
		"replaced":              {view("a", "b"), localState{wanted: true, running: true, term: 4}, actionStop},
		"new settings":          {view("a", "a"), localState{wanted: true, running: true, term: 5, outdated: true}, actionStop},
		"failed a moment ago":   {view("a", "a"), localState{wanted: true, term: 5, backingOff: true}, actionNone},
		"term used":             {view("a", "a"), localState{wanted: true, term: 5}, actionClaim},
		"removed while running": {view("a", "a"), localState{running: true, term: 5}, actionStop},
		"removed":               {view("a", "a"), localState{term: 5}, actionRelease},
	} {
		if got := decide(c.view, "x", c.local); got != c.want {
			t.Errorf("%s: action %d, want %d", name, got, c.want)
		}
	}
}
