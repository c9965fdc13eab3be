package router

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// AwaitUnsealed checks a member's gate for a request that passes no router. It waits out a refusal that may pass, for as long as a
// router would retry.
func AwaitUnsealed(ctx context.Context, gate *seal.Gate, u seal.Use) error {
	if refusal := gate.State().Refusal(u); refusal == nil || refusal.Final {
		return rpc.Sealed(refusal)
	}
	ctx, cancel := Bounded(ctx)
	defer cancel()
	_ = gate.Await(ctx) // the refusal says more
	return rpc.Sealed(gate.State().Refusal(u))
}

// UntilReplaced runs a stream until a member's site is replaced, and then returns the refusal.
func UntilReplaced(ctx context.Context, gate *seal.Gate, stream func(context.Context) error) error {
	replaced := gate.Replaced()
	if replaced.Err() == nil {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(replaced, cancel)()
		if err := stream(ctx); replaced.Err() == nil {
			return err
		}
	}
	refusal, _ := errors.AsType[*seal.Error](context.Cause(replaced))
	return rpc.Sealed(refusal)
}
