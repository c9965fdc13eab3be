package resp

import (
	"iter"

	"github.com/spacegrid/spacegrid/grid/space"
)

// keyEvent is a keyspace event, and the letter of its class in the setting.
type keyEvent struct {
	name  string
	class byte
}

// eventsOf yields the events of a change.
func eventsOf(c *space.Change) iter.Seq[keyEvent] {
	return func(yield func(keyEvent) bool) {
		switch {
		case c.Op == space.Claimed, c.Cause == space.Cleared:
		case c.Cause == space.Expired:
			yield(keyEvent{"expired", 'x'})
		case c.Op == space.Removed:
			yield(keyEvent{"del", 'g'})
		case c.Kind == space.KindFields:
			yield(keyEvent{"hset", 'h'})
		default:
			yield(keyEvent{"set", '$'})
		}
	}
}

func originOf(*space.Change) uint64 { return 0 }
