package httproute

import (
	"net/http"
	"slices"
	"strings"
)

// Private is the Cache-Control with which a gate marks a response that has something of one visitor's, such as a ticket. The
// handler cannot make that response cacheable. A Set-Cookie alone does not keep it out of a shared cache (RFC 9111, 7.3).
const Private = "private, no-store"

// cacheHeaders override Cache-Control in some caches, as do all names that end in it.
var cacheHeaders = []string{"expires", "surrogate-control", "edge-control", "x-accel-expires"}

// privateWriter restores Private before the header is sent.
type privateWriter struct {
	http.ResponseWriter
	begun bool
}

// restore also removes the headers by which an application overrides Cache-Control for a CDN or for nginx.
func (w *privateWriter) restore() {
	if w.begun {
		return
	}
	h := w.Header()
	for name := range h {
		lower := strings.ToLower(name)
		if strings.HasSuffix(lower, "cache-control") || slices.Contains(cacheHeaders, lower) {
			delete(h, name)
		}
	}
	h.Set("Cache-Control", Private)
}

// WriteHeader implements http.ResponseWriter.
func (w *privateWriter) WriteHeader(status int) {
	w.restore()
	w.begun = w.begun || status >= http.StatusOK
	w.ResponseWriter.WriteHeader(status)
}

func (w *privateWriter) Write(b []byte) (int, error) {
	w.restore()
	w.begun = true
	return w.ResponseWriter.Write(b)
}

// FlushError is for http.ResponseController.
func (w *privateWriter) FlushError() error {
	w.restore()
	w.begun = true
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap is for http.ResponseController.
func (w *privateWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
