package control

import (
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Creating a space seldom copies the list of spaces, and two successors of one state do not see each other's space.
func TestStatesShareTheirSpaces(t *testing.T) {
	create := func(s *State, name string) *State {
		next, reply := s.after(&CreateSpace{Definition: space.Definition{Name: name}})
		if reply.Code != OK {
			t.Fatal(reply)
		}
		return next
	}
	s, copies := create(newScaled(t, 3, 1).State(), "first"), 0
	for i := range 500 {
		name := strconv.Itoa(i)
		next, other := create(s, name), create(s, "other")
		if &next.Spaces[0] != &s.Spaces[0] {
			copies++
		}
		own, _ := next.Space(name)
		theirs, _ := other.Space("other")
		if _, early := s.Space(name); early || own.Name != name || theirs.Name != "other" {
			t.Fatalf("space %s is %q, and that of another successor %q", name, own.Name, theirs.Name)
		}
		s = next
	}
	if copies > 20 {
		t.Errorf("the list was copied %d times", copies)
	}
}
