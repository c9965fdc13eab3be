// Package callroute chooses the route of a handler call. It is pure: the caller's router and the member that gets the
// call collect the [Facts], and follow what [Choose] returns. A route that cannot finish a call leaves it without effect,
// and its owner then asks again with that route in Facts.Tried.
package callroute

import "github.com/spacegrid/spacegrid/grid/space"

// Route is one step of a call.
type Route uint16

// A caller's routes to a member.
const (
	// Shared goes to the leader, in a request that other calls share.
	Shared Route = 1 << iota
	// Single goes to the leader in a request of its own, which is retried until the call has an outcome.
	Single
	// Spread goes to a follower, or to a member without data.
	Spread
	// ToFollower is Spread without the members that hold no data.
	ToFollower

	// A member's routes to a commit.

	// Lane runs on the leader's memory, in turn with other short calls.
	Lane
	// Queue waits behind the other calls for a contended key, and runs on their uncommitted writes.
	Queue
	// Alone runs on the memory of the member's replica, on a goroutine of its own.
	Alone
	// Routed reads and commits through the member's router, in any number of groups, and never waits in a queue.
	Routed
	// Transact runs in a transaction of the member, which queues for contended keys of any group.
	Transact
	// Decline returns the call from a follower to its caller, for the leader.
	Decline

	// The routes of one run, within a member's route to a commit.

	// Worker passes the run to a worker of the member, if one has room.
	Worker
	// Here runs in the member's process.
	Here

	// ToOther are the routes to another member than the leader.
	ToOther = Spread | ToFollower
	// InGroup are the routes that use the memory of one group.
	InGroup = Lane | Queue | Alone
)

// Place is where a route is chosen.
type Place uint8

// The places. A follower is here any member that does not lead the call's group. A runner is a member that is about
// to run the handler.
const (
	Caller Place = iota
	Leader
	Follower
	Runner
)

const (
	// MinCalls is the number of calls in progress from which a router shares requests and uses followers. Below it the
	// leader has time, and either would only add latency.
	MinCalls = 4
	// minKeyCalls is the number of calls in progress for one key above which long ones share a request too.
	minKeyCalls = 16
	// KeyBuckets is the number of counters over which a router spreads the keys of its calls in progress.
	KeyBuckets = 256
)

// Facts is what is known of a call at one place.
type Facts struct {
	Place Place
	Level space.Level
	Tried Route // a set
	// Retry says that an earlier attempt may have taken effect.
	Retry bool
	Handler

	// Of a caller.

	// Leads says that the caller's process leads the call's group.
	Leads bool
	// Calls is the number of the router's calls in progress, and KeyCalls that in the counter of this call's key.
	Calls, KeyCalls int
	// Large says that the request is too large to share, and Script that it is a port's script.
	Large, Script bool
	// Probe says that the caller should learn Length anew, which only the answer to a shared request tells.
	Probe bool

	// Of a member.

	// Unplaced says that the caller is of a release that does not spread its calls.
	Unplaced bool
	// Queued says that the routing key has a queue on the leader, and HasReplica that a follower holds the call's group.
	Queued, HasReplica bool

	// Of a runner.

	// Awaited says that other calls wait for the run, or that it has lost a conflict.
	Awaited bool
}

// Handler is what a member knows of the handler of a call. A caller knows only its Report.
type Handler struct {
	Length Length
	// NeedsReplica says that it computes for less time than the leader would take to serve its reads to another process.
	NeedsReplica bool
	// Hosted says that it is registered and can run outside the memory of a group, and Confined that it uses only one partition.
	Hosted, Confined bool
	// Across says that it was added with HandleAcross.
	Across bool
	// LeavesGroup and LeavesRouted predict that those routes cannot finish the call.
	LeavesGroup, LeavesRouted bool
}

// Choose returns the next route of a call.
func Choose(f *Facts) Route {
	switch f.Place {
	case Caller:
		return f.fromCaller()
	case Leader:
		return f.onLeader()
	case Runner:
		return f.onRunner()
	default:
		return f.onFollower()
	}
}

func (f *Facts) fromCaller() Route {
	if f.Retry || f.Calls < MinCalls {
		return Single
	}
	shares := !f.Leads && !f.Large && f.Level >= space.LevelIndexChecks && f.untried(Shared)
	// The counter of a key also has its share of the calls for other keys.
	hot := f.KeyCalls > 2+4*f.Calls/KeyBuckets
	switch {
	case shares && f.Probe && !f.Script:
		return Shared
	case f.Length != Short && !hot && !f.Script && f.untried(ToOther|Shared):
		return f.toOther()
	case shares && (f.Length != Long && !f.Script || f.KeyCalls > minKeyCalls):
		return Shared
	}
	return Single
}

func (f *Facts) onLeader() Route {
	switch {
	case f.Unplaced && f.Hosted && !f.Retry && f.Length != Short && f.Level >= space.LevelGroups && f.Tried == 0:
		return f.toOther()
	case f.skipsGroup() || !f.untried(InGroup):
		if f.mayRoute() {
			return Routed
		}
		return Transact
	case f.Queued:
		return Queue
	case f.Hosted && f.Length != Long:
		return Lane
	}
	return Alone
}

func (f *Facts) onFollower() Route {
	onReplica := f.HasReplica && f.Tried == 0
	switch {
	case !f.Hosted || f.Retry:
		return Decline
	case onReplica && !f.skipsGroup():
		return Alone
	case onReplica && f.Level < space.LevelGroups:
		return Transact
	case f.mayRoute():
		return Routed
	}
	return Decline
}

func (f *Facts) onRunner() Route {
	if f.Awaited || f.Length == Short || f.NeedsReplica {
		return Here
	}
	return Worker
}

func (f *Facts) toOther() Route {
	if f.NeedsReplica {
		return ToFollower
	}
	return Spread
}

// NeedsTransact reports whether a call must not commit as a command of its group. From space.LevelMethods on that holds for a
// retry: an earlier attempt may have run in Transact, where only the deduplication record tells.
func (f *Facts) NeedsTransact() bool {
	if f.Level < space.LevelMethods {
		return f.Hosted && f.Across
	}
	return f.Hosted && f.Retry && !f.Confined
}

// PausesQueue reports whether the queue of a call's key should pause while the leader takes the call on a route. That holds
// for a contended call that has left its group although few of its handler's calls do. If many do, they share batches in Transact.
func (f *Facts) PausesQueue(next Route) bool {
	contended := f.Queued || !f.untried(Queue|Routed)
	return next&(Routed|Transact) != 0 && !f.untried(InGroup) && !f.LeavesGroup && contended
}

func (f *Facts) skipsGroup() bool { return f.NeedsTransact() || f.LeavesGroup }

func (f *Facts) mayRoute() bool {
	return f.Hosted && !f.Confined && !f.Retry && !f.LeavesRouted && f.Level >= space.LevelGroups && f.untried(Routed)
}

func (f *Facts) untried(routes Route) bool { return f.Tried&routes == 0 }
