package judge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// hostGroup is the group whose leader is the host of all ordered sinks.
const hostGroup control.GroupID = 1

// Approval says that the database has written a proposal. The host waits for End, and takes no other proposal meanwhile.
type Approval struct {
	Fence Fence

	router *router.Router
	host   rpc.Service
	reader uint64
	ticket string
}

// Ask blocks until the database has decided a proposal. It returns an approval or an objection, and has no effect by itself.
func Ask(ctx context.Context, r *router.Router, q *Request) (*Approval, *source.Objection, error) {
	q.Do = DoAsk
	request, err := json.Marshal(q)
	if err != nil {
		return nil, nil, err
	}
	approval := &Approval{router: r, reader: q.Reader}
	a, err := router.Ask(ctx, r, hostGroup, rpc.Linearizable, func(ctx context.Context, host rpc.Service) (a answer, err error) {
		b, err := host.Operate(ctx, request)
		approval.host = host
		if err == nil {
			err = rpc.Damaged(json.Unmarshal(b, &a))
		}
		return a, err
	})
	if err != nil || a.Objection != nil {
		return nil, a.Objection, err
	}
	approval.Fence, approval.ticket = a.Fence, a.Ticket
	return approval, nil, nil
}

// End reports the outcome of the approved transaction. If that has committed, it blocks until the rows are in the tables, and
// otherwise fails with rpc.ErrIndeterminate.
func (a *Approval) End(ctx context.Context, outcome Outcome) error {
	if outcome != Committed {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitPatience)
		defer cancel()
		a.report(ctx, outcome) // otherwise the host gives up by itself
		return nil
	}
	if a.report(ctx, outcome) {
		return nil
	}
	// The host or its transaction is lost, so the sink writes the commit in a batch.
	_, objection, err := Ask(ctx, a.router, &Request{Reader: a.reader})
	if objection != nil {
		err = errors.New(objection.Reason)
	}
	if err != nil {
		return fmt.Errorf("%w: the database has accepted the transaction and the grid has committed it, but its rows may not be in the tables yet: %s",
			rpc.ErrIndeterminate, err.Error())
	}
	return nil
}

// endPatience limits the wait for a host that may have frozen. A round ends well within it.
const endPatience = 5 * time.Second

// report sends an outcome, and reports whether the database has committed the proposal.
func (a *Approval) report(ctx context.Context, outcome Outcome) (stored bool) {
	ctx, cancel := context.WithTimeout(ctx, endPatience)
	defer cancel()
	request, err := json.Marshal(&Request{Do: DoEnd, Reader: a.reader, Ticket: a.ticket, Outcome: outcome})
	if err != nil {
		return false
	}
	b, err := a.host.Operate(ctx, request)
	return err == nil && json.Unmarshal(b, &stored) == nil && stored
}
