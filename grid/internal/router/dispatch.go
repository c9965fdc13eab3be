package router

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// DispatchConfig gives a dispatcher connections of its own, because calls that wait in a queue use up a
// connection's request slots.
func DispatchConfig(r *Router, dial wire.Dialer, awaitCopies func(context.Context)) dispatch.Config {
	links := rpc.NewLinks(dial)
	usable := func() bool { return r.State().Level >= space.LevelSnapshots }
	return dispatch.Config{
		Members: func() (all []dispatch.Address) {
			if !usable() {
				return nil
			}
			for _, m := range r.State().Members {
				if m.State != control.Lost {
					all = append(all, dispatch.Address{Name: string(m.ID), Addr: DialTarget(r, &m)})
				}
			}
			return all
		},
		Ready: func(ctx context.Context) error {
			if usable() {
				return nil
			}
			if err := r.Agree(ctx); err != nil || usable() {
				return err
			}
			return &space.Error{
				Code: space.CodeInvalid, Detail: fmt.Sprintf("services (calls without a key) and their load need a grid at level %d", space.LevelSnapshots),
				Hint: "finish the upgrade: see spacegrid upgrade status",
			}
		},
		Traces: func() bool { return r.State().Level >= space.LevelOperations },
		Agree:  r.Agree, Refresh: r.Refresh, Pool: &links, Kind: rpc.CallDispatch, Dial: dial, AwaitCopies: awaitCopies,
		Errors: dispatch.Errors{
			Unavailable: rpc.ErrUnavailable, Indeterminate: rpc.ErrIndeterminate, UnknownHandler: rpc.ErrUnknownHandler, Closed: rpc.ErrRouterClosed,
			Refusal:       func(code, message string) error { return CallerError(rpc.ReceivedError(code, message)) },
			TransientCode: TransientCode,
		},
	}
}
