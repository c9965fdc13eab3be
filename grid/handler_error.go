package grid

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/scatter"
)

// workerRunError is an error of a run on a worker that was not meant as a refusal. It does not unwrap, so that it is not
// recorded as one.
type workerRunError struct{ sent *HandlerError }

func (f workerRunError) Error() string { return f.sent.Message }

// refusalOf converts a handler's error into the error that the caller receives.
func (g *Grid) refusalOf(err error) *HandlerError {
	if failure, ok := errors.AsType[workerRunError](err); ok {
		return failure.sent
	}
	if code := router.TransientCode(err); code != "" {
		return &HandlerError{Code: code, Message: err.Error()}
	}
	if refusal, ok := errors.AsType[*HandlerError](err); ok && refusal.Code == "" {
		err = refusal
	}
	return rpc.ReceivedError(g.encodeError(err))
}

// encodeError returns the code and the message under which a function's error travels, unless it is transient.
//
// A function runs with the rights of its unit, and its error may be recorded for other callers. So in a secured grid, only the
// application's own refusals can show a key.
func (g *Grid) encodeError(err error) (code, message string) {
	message = errcode.Escape(err.Error(), err)
	if refusal, ok := errors.AsType[*HandlerError](err); ok {
		code = rpc.SentCode(refusal)
	} else if code = errcode.Of(err); g.secured() {
		message = errcode.HideKeys(message)
	}
	if errcode.NeedsLevel(code) && g.unguarded.State().Level < errcode.Level {
		code = ""
	}
	return code, message
}

func (g *Grid) secured() bool { return g.gate != nil || g.remote != nil && g.remote.LoggedIn }

// reportError counts and logs an error of a run that is neither a refusal nor transient.
func (h *hostedHandler) reportError(call *cluster.Invocation, err error) {
	_, shown := h.g.encodeError(err)
	h.task.FailCall(h.requestID(call), err, shown)
}

// requestID names a call as its caller does.
func (h *hostedHandler) requestID(call *cluster.Invocation) string {
	key := call.Key
	if _, isPart := h.Handler.(scatter.Handler); isPart {
		key = nil
	}
	return errcode.RequestID(call.Unit, call.Handler, key, call.Body)
}

// failedAt returns the error of an operation on an entry, and notes that entry for the unit's function that runs, if any. key
// is nil for a search.
func (tx *Tx) failedAt(spaceName string, key []byte, err error) error {
	if err == nil || tx.handler == nil {
		return failedAt(tx.ctx, spaceName, key, err)
	}
	tx.handler.scope.Last.Note(spaceName, key, err)
	return err
}

// failedAt is Tx.failedAt outside of a transaction.
func failedAt(ctx context.Context, spaceName string, key []byte, err error) error {
	if err != nil {
		hosting.LastEntryOf(ctx).Note(spaceName, key, err)
	}
	return err
}
