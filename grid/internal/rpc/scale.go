package rpc

import (
	"bytes"
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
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
	s, err := control.ReadState(bytes.NewReader(b))
	if err != nil {
		return nil, Damaged(err)
	}
	return s, nil
}
