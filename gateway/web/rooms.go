package web

import (
	"net/http"

	"github.com/spacegrid/spacegrid/internal/admin/room"
)

func (s *Server) listRooms(w http.ResponseWriter, r *http.Request) error {
	rooms, err := room.List(r.Context(), s.grid)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, map[string][]room.Status{"rooms": rooms})
}

func (s *Server) setRoom(w http.ResponseWriter, r *http.Request) error {
	var change room.Change
	if err := readJSON(r, &change); err != nil {
		return err
	}
	status, err := room.Set(r.Context(), s.grid, r.PathValue("unit"), r.PathValue("room"), &change)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, status)
}
