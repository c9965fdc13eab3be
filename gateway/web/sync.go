package web

import (
	"net/http"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
)

// queryFlag reports whether a query parameter is 1 or true.
func queryFlag(r *http.Request, name string) bool {
	if r.URL.RawQuery == "" {
		return false
	}
	set, _ := strconv.ParseBool(r.URL.Query().Get(name)) // any other value is false
	return set
}

// awaitSync serves ?sync=1 after a write to an eventual space: it blocks until the member's pending
// writes are committed. The write has been accepted by then, so no failure may invite a retry.
func (s *Server) awaitSync(r *http.Request, def *space.Definition) error {
	if def.Mode != space.Eventual || !queryFlag(r, "sync") || s.grid.Sync(r.Context()) == nil {
		return nil
	}
	return problem(codePending, "")
}
