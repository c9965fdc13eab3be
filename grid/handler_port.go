package grid

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// A port runs a transaction on a leader by calling the handler of access.PortUnit, which the leader's port has
// registered. The call has the identity, the queue and the batches of any handler call, and is only a fast path:
// whatever goes wrong, the leader declines it without effect, and the calling port runs the transaction itself.
//
// A decline is a rejection of the call. So if an earlier attempt may have arrived, it is decided through the log,
// where the response of that attempt wins. A run that writes nothing answers with a rejection too, which needs no
// log entry.

const (
	// maxPortRuns limits the runs of one call. A queue has priority only at its own key, so other writers could
	// beat a call for ever at another one. The calling port locks every key at which it loses.
	maxPortRuns = 8
	// maxPortResponse limits a response, which is replicated and kept for retries. maxPortReadResponse limits that
	// of a run without writes to what an error can carry.
	maxPortResponse, maxPortReadResponse = 256 << 10, 4 << 10

	// The codes of the rejections: the message is the response; the port must run the transaction this time; and
	// it will probably always have to.
	codePortRead, codePortBusy, codePortUnfit = "read", "busy", "unfit"
)

// batchView is a leaderView on whose writes later calls may run: see package hotkey.
type batchView interface {
	leaderView
	Predict(id space.ID, e space.Entry, present bool, elements *structure.Structure)
	Mark() space.Op
	CountRun() int
	Receivers(to pubsub.Topic) (int, error)
}

// callPort calls the port's handler on the leader of a key of a space. If that declines, the error is
// hosting.ErrPortBusy or hosting.ErrPortUnfit.
func (g *Grid) callPort(ctx context.Context, spaceName string, key, request []byte) ([]byte, error) {
	def, ok := g.unguarded.State().Space(spaceName)
	if !ok {
		return nil, hosting.ErrPortBusy
	}
	response, err := g.handle.CallIn(ctx, def.ID, access.PortUnit, spaceName, key, request)
	rejection, rejected := errors.AsType[*HandlerError](err)
	switch {
	case errors.Is(err, ErrIndeterminate):
		return nil, err
	case rejected && rejection.Code == codePortRead:
		return []byte(rejection.Message), nil
	case rejected && rejection.Code == codePortBusy, errors.Is(err, ErrLineFull), err == nil && len(response) == 0:
		return nil, hosting.ErrPortBusy
	case err == nil, errors.Is(err, ErrUnavailable), access.Refused(err):
		return response, err
	}
	return nil, hosting.ErrPortUnfit // also if Apply has refused the command
}

// invokePort is Invoke for access.PortUnit.
func (h *handlerRegistry) invokePort(ctx context.Context, call *cluster.Invocation, view cluster.View) ([]space.Op, error) {
	handler, v := h.port.Load(), view.(batchView)
	if handler == nil || v.CountRun() > maxPortRuns {
		return nil, &HandlerError{Code: codePortBusy}
	}
	s := newGroupSource(ctx, call, v, nil)
	tx, port := &s.tx, &hosting.PortTxn{Receivers: v.Receivers}
	response, err := (*handler).Serve(hosting.WithOptions(ctx, hosting.Options{Txn: port}), &s.run.txn, call.Body)
	err = tx.thenCheck(err)
	if slices.ContainsFunc(tx.order, func(x *txEntry) bool { return x.torn }) {
		// The checks abort this command, and the call runs again in the queue of that key.
		return append(s.command(false), respond(nil)), nil
	}
	ops := s.command(true)
	if who := port.Who; who != nil {
		check := who.Checker(h.grid.Load().unguarded.State())
		err = cmp.Or(err, check.Commit(ops))
	}
	switch writes := slices.ContainsFunc(ops, opWrites); {
	case errors.Is(err, access.ErrDenied):
		return nil, &HandlerError{Code: codePortBusy} // the next caller may have the right
	case err != nil, tx.broken != nil, len(response) > maxPortResponse, !writes && len(response) > maxPortReadResponse:
		return nil, &HandlerError{Code: codePortUnfit}
	case !writes:
		return ops, &HandlerError{Code: codePortRead, Message: string(response)}
	}
	for i := range ops {
		if o := &ops[i]; port.Labeler != nil && opWrites(*o) {
			o.Label = port.Labeler(o.Space, o.Key)
		}
	}
	tx.predict(v, h.grid.Load().unguarded.State())
	ops = append(ops, v.Mark(), respond(response))
	markWritten(ops)
	return ops, nil
}

// predict tells the view what the transaction's command leaves behind.
func (tx *Tx) predict(v batchView, state *cluster.State) {
	for _, x := range tx.order {
		if !x.written {
			continue
		}
		e, lease := space.Entry{Key: x.entry.Key, Kind: x.entry.Kind, Value: x.entry.Value}, x.lease
		if def, ok := state.SpaceByID(x.key.space); ok && lease == 0 {
			lease = def.Lease
		}
		if x.keepsLease {
			e.Deadline = x.entry.Deadline
		} else if lease > 0 {
			e.Deadline = v.Now(x.partition).Add(lease)
		}
		var elements *structure.Structure
		if x.elements != nil {
			elements = x.elements.editor.Structure()
		}
		v.Predict(x.key.space, e, x.present, elements)
	}
}
