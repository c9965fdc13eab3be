package jsonroute

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
)

// effect says what a request that got an error has changed.
type effect string

const (
	effectNone    effect = "none"
	effectUnknown effect = "unknown"
	effectDone    effect = "done"
)

// problem is the response to a request that has not succeeded.
type problem struct {
	Refusal    string `json:"refusal"`
	Text       string `json:"error"`
	Effect     effect `json:"effect"`
	Field      string `json:"field,omitempty"`
	Constraint string `json:"constraint,omitempty"`
	Request    string `json:"request,omitempty"` // the id under which the log has the cause

	status        int
	cause         error // for the log
	ofApplication bool  // its code is that of a Refusal
	recorded      bool  // it is the outcome that a lookup has found
}

// outcomes are the errors of the grid that functions return on purpose. Their own texts quote keys and values, which
// may be another visitor's.
var outcomes = []struct {
	err        error
	status     int
	code, text string
}{
	{grid.ErrDuplicate, http.StatusConflict, "duplicate", "a value that must be unique is taken"},
	{grid.ErrForeignKey, http.StatusConflict, "foreign-key", "an entry refers to one that does not exist, or others still refer to it"},
	{grid.ErrCheck, http.StatusUnprocessableEntity, "check", "a value is missing, too long or not allowed"},
	{grid.ErrNotFound, http.StatusNotFound, "not-found", "there is no such entry"},
	{grid.ErrExists, http.StatusConflict, "exists", "the entry exists already"},
	{grid.ErrUnmet, http.StatusConflict, "unmet", "the entry is not in the required state"},
	{grid.ErrClaimed, http.StatusConflict, "claimed", "the entry is being worked on"},
	{grid.ErrRange, http.StatusUnprocessableEntity, "out-of-range", "a number or a position is out of range"},
}

func (p *problem) json() []byte {
	body, _ := json.Marshal(p) //nolint:errchkjson // it has only strings
	return body
}

func malformed(field, text string) *problem {
	return &problem{status: http.StatusBadRequest, Refusal: "malformed", Text: text, Effect: effectNone, Field: field}
}

func problemOfInput(err *gocodec.InputError) *problem {
	if err == nil {
		return nil
	}
	return malformed(err.Field, err.Error())
}

func tooLarge(status int, what string) *problem {
	return &problem{status: status, Refusal: "too-large", Text: fmt.Sprintf("the %s has more than %d bytes", what, MaxRequestBytes), Effect: effectNone}
}

func foreignOrigin() *problem {
	return &problem{status: http.StatusForbidden, Refusal: "cross-origin", Text: "pages of this origin may not send this request", Effect: effectNone}
}

func unavailable(e effect, cause error) *problem {
	text := "the request cannot be served now, and had no effect: repeat it after a pause"
	if e != effectNone {
		text = "the request was interrupted, and may have taken effect in part: repeat it after a pause, with the same Idempotency-Key"
	}
	return &problem{status: http.StatusServiceUnavailable, Refusal: "unavailable", Text: text, Effect: e, cause: cause}
}

func indeterminate(keyed bool, cause error) *problem {
	advice := "check before you repeat it, since it had no Idempotency-Key"
	if keyed {
		advice = "repeat it with the same Idempotency-Key"
	}
	return &problem{status: http.StatusGatewayTimeout, Refusal: "indeterminate", Text: "the request may have taken effect: " + advice, Effect: effectUnknown, cause: cause}
}

func failed(e effect, cause error) *problem {
	return &problem{status: http.StatusInternalServerError, Refusal: "internal", Text: "the request has failed, and the server's log says why", Effect: e, cause: cause}
}

func (rt *Route) problemOfLogin(err error) *problem {
	refusal, refused := errors.AsType[*grid.HandlerError](err)
	switch {
	case refused && !errcode.IsOwn(refusal.Code), refused && errcode.NeedsLevel(refusal.Code):
		p := &problem{status: http.StatusUnauthorized, Refusal: "unauthorized", Text: "the login was refused", Effect: effectNone}
		if refusal.Code != "" && !errcode.IsOwn(refusal.Code) {
			p.Refusal, p.Text, p.ofApplication = refusal.Code, err.Error(), true
		}
		return p
	case rt.transient(err), errors.Is(err, grid.ErrIndeterminate):
		return unavailable(effectNone, fmt.Errorf("login: %w", err))
	}
	return failed(effectNone, fmt.Errorf("login: %w", err))
}

func (rt *Route) transient(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, grid.ErrUnknownHandler) || rt.config.Transient(err)
}

// problemOfCall classifies the error of a call. An unknown outcome is never reported as anything else.
func (rt *Route) problemOfCall(err error, request any, keyed bool) *problem {
	ran := effectUnknown // of a function that has run and failed
	if rt.config.Method {
		ran = effectNone
	}
	refusal, refused := errors.AsType[*grid.HandlerError](err)
	_, interrupted := errors.AsType[*dispatch.TransientError](err)
	switch {
	case errors.Is(err, grid.ErrIndeterminate):
		return indeterminate(keyed, err)
	case interrupted, errors.Is(err, grid.ErrServiceInterrupted), refused && refusal.Code == errcode.Timeout:
		return unavailable(ran, err)
	case refused && refusal.Code != "" && !errcode.IsOwn(refusal.Code):
		return &problem{status: http.StatusUnprocessableEntity, Refusal: refusal.Code, Text: refusal.Message, Effect: ran, ofApplication: true}
	case refused && refusal.Code == errcode.Panic:
		return failed(ran, err)
	case errors.Is(err, errcode.ErrRefused):
		return &problem{status: http.StatusUnprocessableEntity, Refusal: "refused", Text: "the request was refused", Effect: ran, cause: err}
	case refused:
		return cmp.Or(problemOfOutcome(err, ran), failed(ran, fmt.Errorf("%w (visitors see only the text of a processingunit.Refusal)", err)))
	case rt.transient(err):
		return unavailable(effectNone, err)
	}
	return problemOfRejection(err, request)
}

// problemOfOutcome returns nil unless err is one of outcomes, or about a value that does not fit.
func problemOfOutcome(err error, e effect) *problem {
	for _, o := range outcomes {
		if errors.Is(err, o.err) {
			p := &problem{status: o.status, Refusal: o.code, Text: o.text, Effect: e, cause: err}
			if broken, ok := errors.AsType[*grid.ConstraintError](err); ok {
				p.Constraint = broken.Name
			}
			return p
		}
	}
	if errcode.IsUnfit(err) {
		return &problem{
			status: http.StatusUnprocessableEntity, Refusal: "invalid-value", Text: "a value is malformed, too large or too precise",
			Effect: e, Field: errcode.ReadField(err.Error()), cause: err,
		}
	}
	return nil
}

// problemOfRejection classifies an error that is not the function's. It is the visitor's fault if the request cannot be
// encoded, as with a number that the tag of its field does not allow.
func problemOfRejection(err error, request any) *problem {
	rejection, rejected := errors.AsType[*space.Error](err)
	if !rejected && !errors.Is(err, grid.ErrDenied) {
		return failed(effectUnknown, err)
	}
	if _, err := grid.Marshal(request); err != nil && rejected {
		return malformed("", rejection.Detail)
	}
	return cmp.Or(problemOfOutcome(err, effectNone), failed(effectNone, err))
}
