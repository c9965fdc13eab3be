package rpc

import (
	"bytes"
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Requests between members, from space.LevelManaged on.
const (
	CallArrival  uint8 = 60 // to the leader of a move's target: delivers a chunk, or asks for progress
	CallRoom     uint8 = 61 // whether the member has room for a copy of a given size
	CallSurvey   uint8 = 62 // the groups that the member leads, and the copies in progress
	CallReach    uint8 = 63 // whether the member can reach another member
	CallFarewell uint8 = 64 // removal notice: the member was removed or declared lost
	CallKept     uint8 = 65 // the position of a partition in the member's store

	// CallProbeDisk asks how long a sync takes on the member's disk. From space.LevelOnePhase on.
	CallProbeDisk uint8 = 66
)

// StateAfter returns a member's control state, or nil if its table is not newer than tableVersion.
func StateAfter(ctx context.Context, r *Remote, tableVersion uint64) (*control.State, error) {
	e := &codec.Encoder{}
	e.Uint(uint64(space.NewestLevel))
	e.Uint(tableVersion)
	b, err := r.call(ctx, CallState, e.B)
	if err != nil || len(b) == 0 {
		return nil, err
	}
	c := control.NewControl()
	if err := c.Restore(bytes.NewReader(b)); err != nil {
		return nil, Damaged(err)
	}
	return c.State(), nil
}
