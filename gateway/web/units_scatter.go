package web

import (
	"encoding/json"
	"net/http"

	"github.com/spacegrid/spacegrid/internal/service/scatter"
)

// scatterEach answers a call that has the parameter each, with a JSON line for each partition. The status is
// sent with the first line, so a later error becomes the last line.
func (s *Server) scatterEach(w http.ResponseWriter, r *http.Request, key, request []byte) error {
	if len(key) > 0 {
		return invalid("each is for a scatter, which takes no key", "leave out one of the two")
	}
	var failed error
	begun, id := false, unquoted(r.Header.Get("Idempotency-Key"))
	err := s.grid.ScatterEach(r.Context(), id, r.PathValue("unit"), r.PathValue("handler"), request, func(partition int, response []byte) bool {
		var line []byte
		if line, failed = scatter.JSONLine(partition, response); failed != nil {
			return false
		}
		if !begun {
			w.Header().Set("Content-Type", typeLines)
			begun = true
		}
		if _, failed = w.Write(line); failed == nil {
			failed = http.NewResponseController(w).Flush()
		}
		return failed == nil
	})
	if err == nil {
		err = failed
	}
	if err == nil || !begun {
		return err
	}
	_ = json.NewEncoder(w).Encode(map[string]*Problem{"error": problemOf(err)}) //nolint:errchkjson // it fails only if the client has left
	return nil
}
