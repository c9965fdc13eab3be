package jsonroute

import (
	"bytes"
	"errors"
	"io"
	"net/http"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// Replay answers a request with the outcome that is recorded for its Idempotency-Key, and reports whether it has. The method
// never runs. Otherwise it writes nothing and leaves the body to be read again, also if the grid could not be asked. The grid
// must have the level that hosting.LookupID needs.
func (rt *Route) Replay(w http.ResponseWriter, r *http.Request) bool {
	if !rt.config.Method || r.Header.Get(keyHeader) == "" || r.ContentLength > MaxRequestBytes {
		return false
	}
	copied := *r
	if body := r.Body; body != nil {
		var read bytes.Buffer
		copied.Body = io.NopCloser(io.TeeReader(body, &read))
		r.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(&read, body), body}
	}

	response, p := rt.run(w, &copied, true)
	if p != nil && !p.recorded {
		return false
	}
	rt.answer(w, response, p)
	return true
}

// isRecorded reports whether the error of a lookup is the outcome of an earlier call.
func (rt *Route) isRecorded(err error) bool {
	refusal, refused := errors.AsType[*grid.HandlerError](err)
	return refused && refusal.Code != hosting.CodeUnrecorded && refusal.Code != errcode.Timeout && !rt.transient(err)
}
