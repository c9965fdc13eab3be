package router

import "github.com/spacegrid/spacegrid/grid/space"

// markRelays marks the connections of a member's router as relays, so that a request is counted
// only at the port where it entered the grid.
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
