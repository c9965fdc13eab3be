// Package private has the functions of grid/space and grid/space/predicate that are for this module only.
// The file private_api.go of each package lists them.
package private

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// ReservationSpace has an entry for each value of a unique constraint, which names the entry that holds it.
const ReservationSpace = "spacegrid.unique"

// The functions of each package. These values have no state.
var (
	Space     = friend.Of[*space.Partition]()
	Predicate = friend.Of[*predicate.Predicate]()
)
