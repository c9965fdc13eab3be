package merge

import "github.com/spacegrid/spacegrid/grid/space"

// EmptySnapshot is a snapshot of a partition that has no entries for an ordered sink. A sink can take many of them in one
// transaction.
type EmptySnapshot struct {
	// Spaces are those that the sink gets.
	Spaces []space.Definition
	// After is the watermark as the pump knows it. No change of an entry lies between it and the snapshot.
	After space.Seq
	// Trimmed says that the changelog cannot tell, so the snapshot suits only a sink that has never got a change.
	Trimmed bool
}
