package router

import "github.com/spacegrid/spacegrid/grid/space"

// markRelays has the connections of a member's router say that they are a member's, so that a
// request is counted at the door where it came in and nowhere else. Those of a remote router are
// bound to its cluster instead.
func (r *Router) markRelays() {
	relays := func() bool { return r.State().Level >= space.LevelManaged }
	r.links.Relays = relays
	for i := range r.invocations {
		r.invocations[i].Relays = relays
	}
	for i := range r.waits.links {
		r.waits.links[i].Relays = relays
	}
}
