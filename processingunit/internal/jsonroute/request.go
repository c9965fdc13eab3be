package jsonroute

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/service/dispatch/httproute"
)

const (
	// MaxRequestBytes limits the body of a request, and its query. Both are decoded before the login, for anyone, by
	// up to Config.Runs requests at once.
	MaxRequestBytes = 64 << 10
	// MinAnonymousKeyBytes is the least length of an Idempotency-Key without a user. Anonymous visitors share one scope,
	// so only a key that cannot be guessed keeps their answers apart.
	MinAnonymousKeyBytes = 20

	keyHeader = "Idempotency-Key"
	typeJSON  = "application/json"
)

// decode fills the request from the body or the query, and then from the path.
func (rt *Route) decode(w http.ResponseWriter, r *http.Request, request any) (p *problem) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		p = rt.decodeQuery(r.URL.RawQuery, request)
	} else {
		p = rt.decodeBody(w, r, request)
	}
	for i := 0; p == nil && i < len(rt.pattern.wildcards); i++ {
		name := rt.pattern.wildcards[i]
		p = problemOfInput(gocodec.SetText(request, name, []string{r.PathValue(name)}, false))
	}
	return p
}

func (rt *Route) decodeQuery(raw string, request any) *problem {
	if raw == "" {
		return nil
	}
	if len(raw) > MaxRequestBytes {
		return tooLarge(http.StatusRequestURITooLong, "query")
	}
	query, err := url.ParseQuery(raw)
	if err != nil {
		return malformed("", "the query cannot be read: "+err.Error())
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if p := problemOfInput(gocodec.SetText(request, name, query[name], rt.config.Strict)); p != nil {
			return p
		}
	}
	return nil
}

func (rt *Route) decodeBody(w http.ResponseWriter, r *http.Request, request any) *problem {
	switch {
	case r.ContentLength == 0, r.Body == nil:
		return nil
	case r.ContentLength > MaxRequestBytes:
		return tooLarge(http.StatusRequestEntityTooLarge, "body")
	case !isJSON(r.Header):
		return &problem{status: http.StatusUnsupportedMediaType, Refusal: "not-json", Text: "send JSON, with Content-Type: application/json and without compression", Effect: effectNone}
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, MaxRequestBytes))
	if _, over := errors.AsType[*http.MaxBytesError](err); over {
		return tooLarge(http.StatusRequestEntityTooLarge, "body")
	} else if err != nil {
		return malformed("", "the body of the request is incomplete")
	}
	if len(bytes.TrimSpace(body)) == 0 {
		return nil
	}
	return problemOfInput(gocodec.UnmarshalPlainJSON(body, request, rt.config.Strict))
}

// isJSON reports whether a body is JSON or of unstated type, and is not compressed.
func isJSON(h http.Header) bool {
	if coding := h.Get("Content-Encoding"); coding != "" && !strings.EqualFold(coding, "identity") {
		return false
	}
	stated := h.Get("Content-Type")
	if stated == "" || stated == typeJSON {
		return true
	}
	t, _, err := mime.ParseMediaType(stated)
	return err == nil && (t == typeJSON || strings.HasSuffix(t, "+json"))
}

// prepareCall checks a method's routing key, and returns the request id, or "" if there is no Idempotency-Key.
func (rt *Route) prepareCall(r *http.Request, user string, request any) (id string, _ *problem) {
	if rt.config.Method {
		if key, err := gocodec.RoutingKey(request, grid.Key); err != nil || len(key) == 0 || len(key) > space.MaxKeyBytes {
			return "", problemOfInput(&gocodec.InputError{Field: rt.keyField, Reason: fmt.Sprintf("it is required, and has 1 to %d bytes", space.MaxKeyBytes)})
		}
	}
	key := r.Header.Get(keyHeader)
	if n := len(key); n >= 2 && key[0] == '"' && key[n-1] == '"' { // a structured field
		key = key[1 : n-1]
	}
	switch {
	case key == "":
		return "", nil
	case user == "" && len(key) < MinAnonymousKeyBytes:
		return "", malformed("", fmt.Sprintf("without a login, an Idempotency-Key must be random and have at least %d characters, as a UUID has", MinAnonymousKeyBytes))
	}
	return httproute.RequestID(rt.config.Pattern, user, key), nil
}
