package httproute

import "net/http"

// ErrorWriter answers a request that its route's handler has not answered. With the status 502 the handler may have
// run, and with any other it has not.
type ErrorWriter func(w http.ResponseWriter, r *http.Request, status int, text string)

// WithErrorWriters sets the writers of some patterns, and returns t. The others answer in plain text. Call it before Bind.
func (t *Table) WithErrorWriters(writers map[string]ErrorWriter) *Table {
	t.writers = writers
	return t
}

func (x *exchange) fail(w http.ResponseWriter, status int, text string) {
	if x.errors == nil {
		http.Error(w, text, status)
		return
	}
	x.errors(w, x.r, status, text)
}
