package rpc

import (
	"bytes"
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/codec"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// What members ask each other from space.LevelManaged on.
const (
	CallArrival  uint8 = 60 // to the leader of a move's target: take this part, or tell how it stands
	CallRoom     uint8 = 61 // can you take a copy of so many bytes
	CallSurvey   uint8 = 62 // what do you lead, and what is being copied
	CallReach    uint8 = 63 // does that member answer you
	CallFarewell uint8 = 64 // you were removed, or declared lost
	CallKept     uint8 = 65 // how far is your store with a partition
)

// StateAfter returns a member's control state, or nil if its table is not newer than a version.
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
