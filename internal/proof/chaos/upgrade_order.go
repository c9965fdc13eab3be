package chaos

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// build is one of the two programs of an upgrade.
type build uint8

const (
	released build = iota // the one that the cluster starts with
	current               // this program
)

// String returns the word for it in reports.
func (b build) String() string {
	if b == released {
		return "released"
	}
	return "current"
}

// other returns the build that a member changes to.
func (b build) other() build { return current - b }

// change is one member that goes from one build to the other.
type change struct {
	member int
	to     build
	// killed has the old process killed instead of asked to end, and the new one too,
	// this long after it was started.
	killed bool
	after  time.Duration
}

// phase is changes under one name.
type phase struct {
	name    string
	changes []change
	// away has the member of the last change end before the first one, so that the others
	// change without it.
	away bool
}

// A member that is killed in the middle of its change has been at work on its folder for a
// moment then, and is not ready.
const killLeast, killMost = 100 * time.Millisecond, 600 * time.Millisecond

// upgradeStream is the stream of a seed that orders are drawn from.
const upgradeStream = 3

func orderRand(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, upgradeStream)) }

// wholeOrder takes all members to this build, back, and here again, one by one. In each
// phase one of them is killed in the middle of its change, but not the first: then there
// are both builds in the cluster already. The last time one member is away while the others
// change.
func wholeOrder(r *rand.Rand, members int) []phase {
	var all []phase
	for _, p := range []struct {
		name string
		to   build
		away bool
	}{{"forward", current, false}, {"back", released, false}, {"forward again", current, true}} {
		next := phase{name: p.name, away: p.away}
		killed := 1 + r.IntN(members-1)
		if p.away {
			killed = members - 2 // who is away changes in peace
		}
		for i, member := range r.Perm(members) {
			next.changes = append(next.changes, newChange(r, member, p.to, i == killed))
		}
		all = append(all, next)
	}
	return all
}

// drawOrder draws who changes when. Every member changes an odd number of times, so that all
// end with this build, and at least one of them goes back on the way.
func drawOrder(r *rand.Rand, members int) []phase {
	var turns []int
	back := r.IntN(members)
	for member := range members {
		turns = append(turns, member)
		if member == back || r.IntN(members) == 0 {
			turns = append(turns, member, member)
		}
	}
	r.Shuffle(len(turns), func(i, j int) { turns[i], turns[j] = turns[j], turns[i] })
	killed := r.IntN(len(turns))
	next := phase{name: "back and forth"}
	is := make([]build, members)
	for i, member := range turns {
		is[member] = is[member].other()
		next.changes = append(next.changes, newChange(r, member, is[member], i == killed))
	}
	return []phase{next}
}

func newChange(r *rand.Rand, member int, to build, killed bool) change {
	return change{member: member, to: to, killed: killed, after: killLeast + time.Duration(r.Int64N(int64(killMost-killLeast)))}
}

// String returns a phase in short: what each member changes to, in order.
func (p phase) String() string {
	words := make([]string, len(p.changes))
	for i, c := range p.changes {
		words[i] = fmt.Sprintf("m%d %s", c.member+1, c.to)
		if c.killed {
			words[i] += " (killed)"
		}
	}
	if p.away {
		words[len(words)-1] += " (away until then)"
	}
	return p.name + ": " + strings.Join(words, ", ")
}
