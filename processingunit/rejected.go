package processingunit

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
)

// ErrUndone is the [Refusal] that a repeat of a request id gets once a shared table has rejected the request's transaction.
// Other clients get the code "undone". To try again, send the request with a new id.
var ErrUndone error = &grid.HandlerError{Code: rejected.CodeUndone, Message: rejected.CodeUndone}

// Rejection is a transaction that the grid has acknowledged, and that a table with owner: shared has then rejected. None
// of its writes is in the reader's tables, and their entries get their rows back. Its writes to other spaces stand, and
// are not listed, except that the jobs of grid.Tx.WriteAfterStored are removed.
type Rejection struct {
	// ID is the same in every attempt and process. Pass it as the idempotency key to the services that the function calls.
	ID string
	// Reason names the conflict, or quotes the database's error. It is meant for people.
	Reason string
	// At is when the transaction was rejected.
	At time.Time
	// Unit and Method name the method that the transaction ran for, or METHOD.timer. They are empty for any other transaction, such
	// as that of a job, and below level 25.
	Unit, Method string
	// RequestID is that of CallOnce, if the call had one. Request is the encoded request, for grid.Unmarshal. Each is empty if
	// it was too large: they have about 900 bytes together.
	RequestID string
	Request   []byte
	// Writes has one item for each entry, in the order of the transaction.
	Writes []RejectedWrite
	// Incomplete says that the transaction was too large for a job, which holds about 1 MiB. Writes then has no values,
	// and may lack the last keys. The table spacegrid.rejection keeps all of it under ID.
	Incomplete bool
}

// RejectedWrite is what a rejected transaction did to one entry.
type RejectedWrite struct {
	Space string
	Key   []byte
	// Before and After are the entry's encoded fields, for grid.Unmarshal. Before is nil for an insert, and After for a delete.
	Before, After []byte
}

// OnRejected adds the function that gets each transaction which is rejected for the shared table of a space, to refund or
// retry it. A transaction of several shared tables goes to the function of the one that it wrote first.
//
// The rejections are jobs in the space NAME-rejected, and are run as by [Claim] with the given options. What handle does
// through tx is committed together with the end of the job, and so exactly once. handle itself may be run several times.
// After an error or a panic it is retried, and a job without attempts left moves to NAME-rejected-dead. The entries may get
// their rows back shortly before or after the call.
//
// It panics if the unit has a function for that space already, or is deployed.
func OnRejected(u *Unit, spaceName string, handle func(ctx context.Context, tx *grid.Tx, r Rejection) error, o WorkOptions) {
	queue, jobs := rejected.Queue(spaceName), new(grid.Space[struct{}])
	u.add("space", queue.Name, func() {
		u.spaces[jobs] = queue.Name
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error {
			if _, err := g.CreateSpace(ctx, queue); !errors.Is(err, grid.ErrSpaceConflict) { // an earlier deployment has set its attempts
				return err
			}
			return nil
		})
	})
	Claim(u, jobs, func(ctx context.Context, job *Job[struct{}]) error {
		decoded, err := rejected.Decode(job.core.claim.Entry.Value)
		if err != nil {
			return unfitError{err}
		}
		from := &decoded.Origin
		r := Rejection{
			ID: string(job.core.claim.Entry.Key), Reason: decoded.Reason, At: decoded.At, Incomplete: decoded.Incomplete,
			Unit: from.Unit, Method: from.Method, RequestID: from.RequestID, Request: from.Request,
		}
		for _, w := range decoded.Writes {
			r.Writes = append(r.Writes, RejectedWrite(w))
		}
		return job.Done(ctx, func(tx *grid.Tx) error { return handle(ctx, tx, r) })
	}, o)
}
