package control

import (
	"cmp"
	"slices"
)

// Stopping is the Problem of a member that is about to stop, and waits until its groups have a quorum
// without it. From space.LevelOperations on.
const Stopping = "it is stopping"

// availability says whether a member can be counted on to vote. The worst has the highest value.
type availability uint8

const (
	memberUp availability = iota
	memberStopping
	memberAway
)

func availabilityOf(s *State, id MemberID) availability {
	switch a, absent := AbsenceOf(s, id); {
	case absent && a.Problem == "":
		return memberAway
	case absent && a.Problem == Stopping:
		return memberStopping
	}
	return memberUp
}

// keepQuorum replaces as few replicas as it takes for a group to have a quorum once its stopping
// members are gone. A member that is away is replaced first, so that a stopping one keeps its replica
// for its return. Without a stopping member nothing moves: a member that is away usually comes back.
func (l *layout) keepQuorum(g int) {
	for l.needsStopping(g) && l.hasSpare(g) {
		want := len(l.groups[g])
		l.drop(g, slices.MaxFunc(l.groups[g], func(a, b int) int { return cmp.Compare(l.availability[a], l.availability[b]) }))
		l.fill(g, want)
	}
}

// needsStopping reports whether a group has a stopping member, and no quorum of members that are up.
func (l *layout) needsStopping(g int) bool {
	var count [memberAway + 1]int
	for _, m := range l.groups[g] {
		count[l.availability[m]]++
	}
	return count[memberStopping] > 0 && 2*count[memberUp] <= len(l.groups[g])
}

// hasSpare reports whether a member outside a group can take a replica of it.
func (l *layout) hasSpare(g int) bool {
	for m := range l.ids {
		if !l.absent[m] && !slices.Contains(l.groups[g], m) {
			return true
		}
	}
	return false
}

// outlastsZone reports whether n voters can be placed so that any one zone holds less than half.
func (l *layout) outlastsZone(n int) bool {
	placed, in := 0, map[int]int{}
	for _, z := range l.zone {
		if in[z]++; 2*in[z] < n {
			placed++
		}
	}
	return placed >= n
}
