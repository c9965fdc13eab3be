package web

import (
	"net/http"

	"github.com/spacegrid/spacegrid/internal/admin/history"
)

// tellStory answers with the history of an entry or a request.
func (s *Server) tellStory(w http.ResponseWriter, r *http.Request) (err error) {
	var story *history.Story
	switch query := r.URL.Query(); {
	case query.Has("request") == (query.Has("space") || query.Has("key")):
		return invalid("give either space and key, or request", "")
	case query.Has("request"):
		story, err = history.OfRequest(r.Context(), s.grid, query.Get("request"))
	default:
		story, err = history.OfEntry(r.Context(), s.grid, query.Get("space"), []byte(query.Get("key")))
	}
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, story)
}
