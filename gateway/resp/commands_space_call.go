package resp

import (
	"bytes"
	"cmp"
	"errors"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/unitcall"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// spaceCall calls a handler of a processing unit. An empty key calls a service, a scatter, or a method
// whose request has the key. The request and the response are JSON text.
// In a REFUSED error, the second word is the handler's error code, or a hyphen if it has none.
func spaceCall(cs *connState, c Command) {
	once := len(c.Args) == 7 && bytes.EqualFold(c.Args[5], []byte("ID"))
	if len(c.Args) != 5 && !once {
		cs.error(textSyntax)
		return
	}
	request, err := msgp.FromJSON(nil, c.Args[4])
	if err != nil {
		cs.error("ERR the request is no JSON that the grid can hold: " + err.Error())
		return
	}
	// Clone the key, because an abandoned handler may still use it after the command has returned.
	unit, handler, key := string(c.Args[1]), string(c.Args[2]), bytes.Clone(c.Args[3])
	call := unitcall.Call{Unit: unit, Handler: handler, Key: key, Request: request}
	if err := call.KeepDecimals(cs.ctx, cs.commands.grid, c.Args[4]); err != nil {
		cs.fail(err)
		return
	}
	response, err := call.Do(cs.ctx, cs.commands.grid, func(key []byte) ([]byte, error) {
		if once {
			return cs.commands.grid.CallOnce(cs.ctx, string(c.Args[6]), unit, handler, key, call.Request)
		}
		return cs.commands.grid.Call(cs.ctx, unit, handler, key, call.Request)
	})
	text := []byte("null")
	if len(response) > 0 {
		if text, err = msgp.AppendJSON(nil, response); err != nil {
			cs.error("ERR the call has taken effect, but its response has no JSON: " + err.Error())
			return
		}
	}
	refusal, refused := errors.AsType[*grid.HandlerError](err)
	broken, violates := errors.AsType[*grid.ConstraintError](err)
	transient, returned := errors.AsType[*dispatch.TransientError](err)
	switch {
	case err == nil:
		cs.out.Bulk(text)
	case errors.Is(err, grid.ErrPartial): // the usual first word, and the partitions that are missing
		word, _, _ := strings.Cut(errorText(err), " ")
		cs.error(word + " " + err.Error())
	case returned && transient.Loading:
		cs.error("LOADING " + err.Error())
	case returned:
		cs.error("TRYAGAIN " + err.Error())
	case errors.Is(err, grid.ErrServiceInterrupted): // clients repeat a command after TRYAGAIN by themselves
		cs.error("INTERRUPTED " + err.Error())
	case violates:
		cs.error("CONSTRAINT " + broken.Name + " " + strings.TrimPrefix(err.Error(), "space: invalid: "))
	case refused:
		cs.error("REFUSED " + cmp.Or(refusal.Code, "-") + " " + refusal.Message)
	case errors.As(err, new(*unitcall.UnknownError)):
		cs.error("NOHANDLER " + err.Error())
	case errors.Is(err, grid.ErrUnknownHandler) && len(key) == 0:
		cs.error("NOHANDLER No instance has such a service. A call of a method needs a key.")
	case errors.Is(err, grid.ErrUnknownHandler):
		cs.error("NOHANDLER The leading member has no such unit or handler.")
	default:
		cs.fail(err)
	}
}
