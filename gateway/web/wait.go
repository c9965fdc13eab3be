package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// waitContext sets up a request that may wait for entries (long polling). The context ends on
// timeout, when the client disconnects, or, if waitMS is positive, when the server starts to drain.
// The caller must pass the operation's error to end, which returns the error for the response.
func (s *Server) waitContext(w http.ResponseWriter, r *http.Request, waitMS int) (wait time.Duration, ctx context.Context, end func(error) error, err error) {
	most := int(s.limits.Wait / time.Millisecond)
	if waitMS < 0 || waitMS > most {
		return 0, nil, nil, invalid(fmt.Sprintf("wait_ms is 0 to %d", most), "ask again for more")
	}
	if wait = time.Duration(waitMS) * time.Millisecond; wait > 0 {
		releaseTicket(r.Context())
	}
	ctx, cancel := s.withTimeout(r.Context(), wait+s.limits.RequestTimeout)
	stop := context.AfterFunc(s.leaving, func() {
		if wait > 0 {
			cancel()
		}
	})
	// A test recorder has no deadlines, so errors are ignored. The body has been read, but the read
	// deadline also governs the read that detects a disconnect.
	rc, by := http.NewResponseController(w), time.Now().Add(wait+s.limits.RequestTimeout+s.limits.BodyTimeout)
	_ = rc.SetWriteDeadline(by)
	_ = rc.SetReadDeadline(by)
	return wait, ctx, func(err error) error {
		left := wait > 0 && err != nil && s.leaving.Err() != nil && r.Context().Err() == nil && !errors.Is(err, grid.ErrIndeterminate)
		stop()
		cancel()
		if left {
			return problem(codeDraining, "")
		}
		return err
	}, nil
}
