package handle

import (
	"bytes"
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// MaxIDBytes limits a request id, which may be made of a key and some names.
const MaxIDBytes = 4 * space.MaxKeyBytes

// ErrServiceInterrupted is grid.ErrServiceInterrupted.
var ErrServiceInterrupted error = &rpc.HandlerError{Code: dispatch.CodeInterrupted, Message: "grid: a transient error has interrupted the service"}

// Call sends a request to a handler on the leader of the key's partition: see grid.Grid.Call.
func (h *Handle) Call(ctx context.Context, unit, handler string, key, request []byte) ([]byte, error) {
	if err := h.CheckCall(key); err != nil {
		return nil, err
	}
	return responseOf(h.Router.Invoke(ctx, unit, handler, space.PartitionOf(key, h.Partitions()), key, request))
}

// CallIn is Call with the partition of a key of the given space.
func (h *Handle) CallIn(ctx context.Context, id space.ID, unit, handler string, key, request []byte) ([]byte, error) {
	if err := h.CheckCall(key); err != nil {
		return nil, err
	}
	return responseOf(h.Router.Invoke(ctx, unit, handler, h.PartitionOf(id, key), key, request))
}

// CallOnce is Call with an idempotency key: see grid.Grid.CallOnce.
func (h *Handle) CallOnce(ctx context.Context, id, unit, handler string, key, request []byte) ([]byte, error) {
	if err := h.CheckCall(key); err != nil {
		return nil, err
	}
	if id == "" || len(id) > MaxIDBytes {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("the request id has %d bytes", len(id)), Hint: fmt.Sprintf("1 to %d", MaxIDBytes)}
	}
	if err := h.NeedLevel(ctx, space.LevelExact, "a request id"); err != nil {
		return nil, err
	}
	if err := h.OpenAnswers(ctx); err != nil {
		return nil, err
	}
	return responseOf(h.Router.InvokeOnce(ctx, id, unit, handler, space.PartitionOf(key, h.Partitions()), key, request))
}

// CheckCall rejects a call with this routing key that cannot be sent.
func (h *Handle) CheckCall(key []byte) error {
	if h.Closed.Load() {
		return rpc.ErrRouterClosed
	}
	if len(key) == 0 || len(key) > space.MaxKeyBytes {
		return private.Space.Unfit(&space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("the routing key has %d bytes", len(key)), Hint: fmt.Sprintf("1 to %d", space.MaxKeyBytes),
		})
	}
	if h.Partitions() == 0 {
		return ErrUnformed
	}
	return nil
}

// OpenAnswers creates the space of the deduplication records, unless it exists.
func (h *Handle) OpenAnswers(ctx context.Context) error {
	if _, ok := h.Router.State().Space(access.AnswerSpace); ok {
		return nil
	}
	// The checks of CreateSpace would link the parser of conditions into programs that only call methods.
	_, err := h.Router.Control(ctx, &control.CreateSpace{Definition: space.Definition{Name: access.AnswerSpace, Shape: space.ShapeFields}})
	return AsRefusal(err)
}

// NeedLevel rejects a feature that some members may not support yet.
func (h *Handle) NeedLevel(ctx context.Context, level space.Level, what string) error {
	if h.Router.State().Level >= level {
		return nil
	}
	if err := h.Router.Agree(ctx); err != nil || h.Router.State().Level >= level {
		return err
	}
	return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%s needs a grid at level %d", what, level), Hint: "finish the upgrade: spacegrid upgrade finish"}
}

// responseOf extracts the response or the rejection from the last result of a reply. A rejection's
// code is in the result before it, which is unambiguous because checks and writes return no entry.
func responseOf(reply space.Reply, err error) ([]byte, error) {
	if err == nil {
		err = reply.Err()
	}
	if err != nil {
		return nil, router.CallerError(err)
	}
	last := reply.Results[len(reply.Results)-1]
	switch {
	case len(last.Entries) != 1:
		return nil, fmt.Errorf("%w: the answer has no response", rpc.ErrIndeterminate)
	case last.Count == rpc.Refused:
		var code string
		if n := len(reply.Results); n > 1 && len(reply.Results[n-2].Entries) == 1 {
			code = string(reply.Results[n-2].Entries[0].Value)
		}
		return nil, router.CallerError(rpc.ReceivedError(code, string(last.Entries[0].Value)))
	}
	return bytes.Clone(last.Entries[0].Value), nil // on a member the reply aliases the deduplication record
}
