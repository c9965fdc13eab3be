package web

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/spacegrid/spacegrid/internal/status/profile"
)

// takeProfile answers with a Go profile of this process. Sampling ends early, without a profile, if the client leaves
// or the server drains.
func (s *Server) takeProfile(w http.ResponseWriter, r *http.Request) error {
	q, err := profile.Parse(r.PathValue("kind"), r.URL.Query().Get("seconds"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.leaving, cancel)()
	// A test recorder has no deadlines. The read deadline governs the read that detects a disconnect.
	rc, by := http.NewResponseController(w), time.Now().Add(q.Duration()+s.limits.RequestTimeout+s.limits.BodyTimeout)
	_ = rc.SetWriteDeadline(by)
	_ = rc.SetReadDeadline(by)
	switch b, err := q.Take(ctx); {
	case errors.Is(err, profile.ErrBusy):
		return problem(codeProfiling, "")
	case err != nil && s.leaving.Err() != nil:
		return problem(codeDraining, "")
	case err != nil:
		return err
	default:
		w.Header().Set("Content-Disposition", `attachment; filename="`+string(q.Kind)+`.pprof"`)
		return writeBody(w, http.StatusOK, typeBytes, b)
	}
}
