package rpc

import "github.com/spacegrid/spacegrid/grid/space"

// FoundJob is the result of [space.Partition.FindJob]. The zero value means that there is no entry.
type FoundJob struct {
	Entry  space.Entry
	State  space.JobState
	Exists bool
}
