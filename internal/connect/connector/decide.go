package connector

import (
	"cmp"
	"hash/crc32"
	"slices"
	"time"
)

// claimStagger is how long each candidate waits for the one ranked before it, which may be unable
// to run the connector.
const claimStagger = time.Second

// Assignment names the member that hosts a connector.
type Assignment struct {
	Name   string
	Member string
	Term   uint64
}

// View is what one member knows about the cluster.
type View struct {
	// Self is this member's name. It is empty while the member cannot host anything: before its
	// current run has been admitted, and while the grid's level is too low.
	Self string
	// Candidates are the members that are alive by gossip and are not leaving.
	Candidates []string
	// Leaving are the members that an operator is draining or has declared lost.
	Leaving []string
	// Assignments leaves out those of members that have restarted since.
	Assignments []Assignment
}

func (v *View) lookup(name string) (Assignment, bool) {
	i := slices.IndexFunc(v.Assignments, func(a Assignment) bool { return a.Name == name })
	if i < 0 {
		return Assignment{}, false
	}
	return v.Assignments[i], true
}

// localState is what a member knows about its own part in one connector.
type localState struct {
	wanted     bool          // the connector is defined, and this member can run it
	running    bool          // Run has not returned yet
	outdated   bool          // the run has an old revision, or the control group has not confirmed it in time
	term       uint64        // of the latest run
	backingOff bool          // the latest run failed a moment ago
	vacantFor  time.Duration // how long the connector has had no healthy host
}

// action is what a member does next about one connector.
type action uint8

const (
	actionNone     action = iota
	actionStart           // run it with the assigned term
	actionStop            // cancel the run
	actionRelease         // give the assignment up
	actionWait            // it has no healthy host, but other candidates come first
	actionClaim           // ask for a new term
	actionTakeOver        // ask for a new term, unless the host answers a probe
)

// decide returns the next action of the member v.Self for a connector.
func decide(v *View, name string, local localState) action {
	current, assigned := v.lookup(name)
	mine := assigned && current.Member == v.Self
	switch {
	case local.running && (!mine || current.Term != local.term || !local.wanted || local.outdated):
		return actionStop
	case local.running, v.Self == "":
		return actionNone
	case mine && !local.wanted:
		return actionRelease
	case !local.wanted, local.backingOff:
		return actionNone
	case mine && current.Term > local.term:
		return actionStart
	case mine:
		return actionClaim // a term is used for one run only
	case assigned && slices.Contains(v.Candidates, current.Member):
		return actionNone
	}
	switch place := rank(v, name); {
	case place < 0:
		return actionNone
	case local.vacantFor < time.Duration(place)*claimStagger:
		return actionWait
	case assigned && !slices.Contains(v.Leaving, current.Member):
		return actionTakeOver
	}
	return actionClaim
}

// rank returns the position of v.Self among the candidates for a connector, or -1 if it is none.
// Members with fewer connectors come first. Rendezvous hashing breaks ties, so that connectors
// which are defined together go to different members.
func rank(v *View, name string) int {
	load := map[string]int{}
	for _, a := range v.Assignments {
		load[a.Member]++
	}
	hash := func(member string) uint32 { return crc32.ChecksumIEEE([]byte(member+"\x00"+name)) * 0x9e3779b1 }
	ranked := slices.SortedFunc(slices.Values(v.Candidates), func(a, b string) int {
		return cmp.Or(cmp.Compare(load[a], load[b]), cmp.Compare(hash(a), hash(b)))
	})
	return slices.Index(ranked, v.Self)
}
