package webshop

import (
	"encoding/json"
	"errors"
	"net/http"
	"strconv"

	"github.com/spacegrid/spacegrid/processingunit"
)

func (s *shop) addRoutes(u *processingunit.Unit) {
	u.HTTP("GET /items/{id}", http.HandlerFunc(s.page))
	u.HTTP("POST /items/{id}/orders/{buyer}", http.HandlerFunc(s.page))
}

// page answers both routes.
func (s *shop) page(w http.ResponseWriter, r *http.Request) {
	id, err := strconv.Atoi(r.PathValue("id"))
	if err != nil {
		http.NotFound(w, r)
		return
	}
	page, err := s.visit(r.Context(), Visit{Item: id, Buyer: r.PathValue("buyer")})
	switch {
	case errors.Is(err, ErrNoItem):
		http.NotFound(w, r)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(page) //nolint:errchkjson // it fails only if the visitor has left
	}
}
