package router

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// Client-side throttling. To send a call and get its refusal costs the client and the member a good part of what a
// success costs. So a client whose calls are refused or time out limits them, and refuses the excess itself.

// admitCall blocks until a call of a handler may be sent. It returns when that was.
func (r *Router) admitCall(ctx context.Context) (ticket admission.Ticket, began time.Time, err error) {
	if r.callGate == nil {
		return ticket, began, nil
	}
	ticket, ok := r.callGate.TryEnter(1)
	if !ok {
		if ticket, err = r.callGate.Enter(ctx, &admission.Request{}); err != nil {
			return ticket, began, rpc.Shed(admission.ErrThrottled)
		}
	}
	return ticket, time.Now(), nil
}

// endCall releases the ticket of a call that has ended with err.
func endCall(ctx context.Context, ticket *admission.Ticket, began time.Time, err error) {
	switch {
	case err == nil, errors.Is(err, admission.ErrQuota):
	case errors.Is(err, admission.ErrRefused), ctx.Err() != nil && time.Since(began) >= admission.MinPatience:
		ticket.Fail()
	}
	ticket.Release()
}
