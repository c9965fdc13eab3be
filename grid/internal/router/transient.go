package router

import (
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// transientErrors are the errors after which the same request may succeed. ErrConflict is not among them: a
// function gets it for a version that it has asked for.
var transientErrors = []error{
	rpc.ErrUnavailable, rpc.ErrOverloaded, rpc.ErrHeldBack, rpc.ErrRouterClosed, ErrTxnTooSlow,
	space.ErrLocked, space.ErrFull, space.ErrBusy, space.CodeTrimmed.Err(), space.CodeUnprepared.Err(),
}

// TransientCode returns the code under which the error of a function travels if it is a transient error of the
// grid, and else "". A refusal or an unknown outcome is not transient, whatever else the error wraps.
func TransientCode(err error) string {
	switch refusal, refused := errors.AsType[*rpc.HandlerError](err); {
	case errors.Is(err, rpc.ErrIndeterminate), refused && refusal.Code != dispatch.CodeInterrupted:
		return ""
	case errors.Is(err, space.CodeLoading.Err()):
		return dispatch.CodeLoading
	case refused, slices.ContainsFunc(transientErrors, func(other error) bool { return errors.Is(err, other) }):
		return dispatch.CodeUnavailable
	}
	return ""
}

// CallerError turns a refusal that stands for a transient error into a *dispatch.TransientError. It returns any
// other error as it is.
func CallerError(err error) error {
	refusal, refused := errors.AsType[*rpc.HandlerError](err)
	if !refused || refusal.Code != dispatch.CodeUnavailable && refusal.Code != dispatch.CodeLoading {
		return err
	}
	return &dispatch.TransientError{Message: refusal.Message, Loading: refusal.Code == dispatch.CodeLoading, Unavailable: rpc.ErrUnavailable}
}
