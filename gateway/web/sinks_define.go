package web

import (
	"net/http"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// requireSecuredGrid rejects a route on an open grid; on a secured grid the route's right applies.
// Defining a sink makes members connect to an address and read a file that the client chooses, and
// resyncing or removing one damages a database outside the grid. Network access to this port must
// not be enough for that.
func requireSecuredGrid(serve func(*Server, http.ResponseWriter, *http.Request) error) func(*Server, http.ResponseWriter, *http.Request) error {
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		if access.From(r.Context()) == nil {
			p := problem(codeDenied, "this takes an operator's login, and the grid is open")
			p.Hint = "Use spacegrid sink and spacegrid pump, or secure the grid."
			return p
		}
		return serve(s, w, r)
	}
}

func (s *Server) addSink(w http.ResponseWriter, r *http.Request) error {
	var d grid.SinkDefinition
	if err := readJSON(r, &d); err != nil {
		return err
	}
	return sinkDone(w, s.grid.AddSink(r.Context(), d))
}

func (s *Server) alterSink(w http.ResponseWriter, r *http.Request) error {
	var a struct {
		Required *bool   `json:"required"`
		Paused   *bool   `json:"paused"`
		Config   *string `json:"config"`
	}
	if err := readJSON(r, &a); err != nil {
		return err
	}
	return sinkDone(w, s.grid.AlterSink(r.Context(), r.PathValue("sink"), grid.SinkAlteration(a)))
}
