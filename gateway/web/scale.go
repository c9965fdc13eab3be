package web

import (
	"net/http"
	"strings"

	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

func (s *Server) scaleStatus(w http.ResponseWriter, r *http.Request) error {
	if s.config.Self != "" {
		return inspect("scale")(s, w, r)
	}
	status, err := manage.Status(r.Context(), s.grid)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, status)
}

func (s *Server) setScale(w http.ResponseWriter, r *http.Request) error {
	var settings scale.Settings
	if err := readJSON(r, &settings); err != nil {
		return err
	}
	return managed(w, manage.Set(r.Context(), s.grid, settings))
}

// onMember returns the handler that does something with the member in the path.
func onMember(do string) func(*Server, http.ResponseWriter, *http.Request) error {
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		var body struct {
			CopiesMayShrink bool `json:"copies_may_shrink"`
		}
		if r.ContentLength != 0 {
			if err := readJSON(r, &body); err != nil {
				return err
			}
		}
		return managed(w, manage.Member(r.Context(), s.grid, do, r.PathValue("member"), body.CopiesMayShrink))
	}
}

func (s *Server) movePartition(w http.ResponseWriter, r *http.Request) error {
	var body struct {
		Group int `json:"group"`
	}
	if err := readJSON(r, &body); err != nil {
		return err
	}
	return managed(w, manage.Move(r.Context(), s.grid, r.PathValue("partition"), body.Group))
}

func (s *Server) cancelMove(w http.ResponseWriter, r *http.Request) error {
	return managed(w, manage.Cancel(r.Context(), s.grid, r.PathValue("partition")))
}

// managed answers a request that changes the cluster.
func managed(w http.ResponseWriter, err error) error {
	switch {
	case manage.Refused(err):
		return problem(codeCluster, strings.ReplaceAll(err.Error(), "--copies-may-shrink", "copies_may_shrink"))
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}
