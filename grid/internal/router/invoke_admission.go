package router

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// Client-side throttling: see admission.Shield. Every call of a handler passes it. Transactions and plain writes do if
// they belong to a request or a job, whose contexts say so.

// admit blocks until a call may be sent. The caller must release the permit.
func (r *Router) admit(ctx context.Context) (admission.Permit, error) {
	permit, err := r.shield.Enter(ctx)
	if err != nil {
		return permit, rpc.Shed(err)
	}
	return permit, nil
}

// ShieldOf returns the shield of a remote client's router, and nil for a member's.
func ShieldOf(r *Router) *admission.Shield { return r.shield }

// Shields reports whether the transactions and writes of ctx must go through [Shielded].
func Shields(ctx context.Context, r *Router) bool { return r.shield != nil && admission.Marked(ctx) }

// Shielded calls send as one call that the router's shield has admitted, or returns the refusal without calling it.
func Shielded(ctx context.Context, r *Router, send func(context.Context) error) (err error) {
	bounded, cancel := Bounded(ctx)
	defer cancel()
	permit, err := r.admit(bounded)
	if err != nil {
		return err
	}
	defer func() { permit.Release(ctx, err) }()
	return send(admission.WithinPermit(ctx))
}
