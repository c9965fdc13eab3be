package web

import (
	"net/http"
	"slices"
)

const (
	// preflightSeconds is for how long a browser may remember what a page is allowed.
	preflightSeconds = "600"
	// exposedHeaders are the headers of answers that browsers would hide from a page.
	exposedHeaders = "ETag, Location, Retry-After, Allow, " + headerKind
)

// share lets a page of an allowed origin read the answer (CORS).
func (g *guard) share(h http.Header, r *http.Request) {
	if len(g.origins) == 0 {
		return
	}
	h.Add("Vary", "Origin")
	if origin := r.Header.Get("Origin"); slices.Contains(g.origins, origin) {
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Expose-Headers", exposedHeaders)
	}
}

// isPreflight reports whether a browser asks what a page of an allowed origin may send.
func (g *guard) isPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != "" &&
		slices.Contains(g.origins, r.Header.Get("Origin"))
}

// answerPreflight allows the methods of an address, with whatever headers the page wants.
func answerPreflight(w http.ResponseWriter, r *http.Request, methods string) {
	h := w.Header()
	h.Set("Access-Control-Allow-Methods", methods)
	for _, names := range r.Header.Values("Access-Control-Request-Headers") {
		h.Add("Access-Control-Allow-Headers", names)
	}
	h.Set("Access-Control-Max-Age", preflightSeconds)
	w.WriteHeader(http.StatusNoContent)
}
