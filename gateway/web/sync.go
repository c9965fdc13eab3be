package web

import (
	"net/http"

	"github.com/spacegrid/spacegrid/grid/space"
)

// awaitSync serves ?sync=1 after a write to an eventual space: it blocks until the member's pending
// writes are committed. The write has been accepted by then, so no failure may invite a retry.
func (s *Server) awaitSync(r *http.Request, def *space.Definition) error {
	if def.Mode != space.Eventual || !queryFlag(r, "sync") || s.grid.Sync(r.Context()) == nil {
		return nil
	}
	return problem(codePending, "")
}
