package web

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/lockport"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

var codeLockHeld = Code{"E2100", "LOCK_HELD", http.StatusLocked, true, "Another client holds the lock.", "Repeat it later, or queue for the lock with wait_ms."}

// systemSpaceOf returns the space in which a route keeps its state, if its path names none.
func systemSpaceOf(rt *route) string {
	switch {
	case strings.HasPrefix(rt.path, "/v1/locks/"):
		return access.LockSpace
	case strings.HasPrefix(rt.path, "/v1/rates/"):
		return access.RateSpace
	}
	return ""
}

// lock acquires a lock, which the client then renews and releases by its id.
func (s *Server) lock(w http.ResponseWriter, r *http.Request) error {
	var q struct {
		Lease   string `json:"lease"`
		WaitMS  int    `json:"wait_ms"`
		Permits int    `json:"permits"`
		Value   string `json:"value"`
	}
	if err := readJSON(r, &q); err != nil {
		return err
	}
	lease, err := parseLease(q.Lease)
	if err != nil {
		return err
	}
	wait, ctx, end, err := s.waitContext(w, r, q.WaitMS)
	if err != nil {
		return err
	}
	o := grid.LockOptions{Lease: lease, Wait: wait, Permits: q.Permits, Value: cmp.Or(q.Value, r.RemoteAddr)}
	l, err := lockport.Acquire(ctx, s.grid, r.PathValue("name"), o)
	switch err = end(err); {
	case errors.Is(err, grid.ErrLockHeld):
		return problem(codeLockHeld, "")
	case err != nil:
		return err
	}
	return writeJSON(w, http.StatusOK, struct {
		ID    string `json:"id"`
		Token uint64 `json:"token"`
	}{l.ID, l.Token})
}

func (s *Server) renewLock(w http.ResponseWriter, r *http.Request) error {
	var q struct {
		ID    string `json:"id"`
		Lease string `json:"lease"`
	}
	if err := readJSON(r, &q); err != nil {
		return err
	}
	lease, err := parseLease(q.Lease)
	if err == nil {
		err = s.grid.RenewLock(r.Context(), r.PathValue("name"), q.ID, lease)
	}
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (s *Server) unlock(w http.ResponseWriter, r *http.Request) error {
	var q struct {
		ID string `json:"id"`
	}
	err := readJSON(r, &q)
	if err == nil {
		err = s.grid.Unlock(r.Context(), r.PathValue("name"), q.ID)
	}
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

// lockHolders lists the holders of a lock. With wait_ms it first waits for the oldest holder, the
// leader, to differ from the parameter known.
func (s *Server) lockHolders(w http.ResponseWriter, r *http.Request) error {
	name, query := r.PathValue("name"), r.URL.Query()
	waitMS, err := strconv.Atoi(cmp.Or(query.Get("wait_ms"), "0"))
	if err != nil {
		return invalid("wait_ms is not a number", "")
	}
	wait, ctx, end, err := s.waitContext(w, r, waitMS)
	if err != nil {
		return err
	}
	if wait > 0 {
		_, err = lockport.AwaitLeader(ctx, s.grid, name, query.Get("known"), wait)
	}
	var answer struct {
		Holders []string `json:"holders"`
	}
	if err == nil {
		answer.Holders, err = s.grid.LockHolders(ctx, name)
	}
	if err = end(err); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, answer)
}

// allow takes tokens from a rate limit. A refusal is an answer and not a problem, so that the
// caller can tell it from this port's own status 429.
func (s *Server) allow(w http.ResponseWriter, r *http.Request) error {
	q := struct {
		Count  int    `json:"count"`
		Per    string `json:"per"`
		Burst  int    `json:"burst"`
		Tokens int    `json:"tokens"`
	}{Per: "1s", Tokens: 1}
	if err := readJSON(r, &q); err != nil {
		return err
	}
	per, err := time.ParseDuration(q.Per)
	if err != nil {
		return invalid("per is not a duration", "write 1s, 5m or 24h")
	}
	a, err := s.grid.Allow(r.Context(), r.PathValue("name"), grid.Rate{Count: q.Count, Per: per, Burst: q.Burst}, q.Tokens)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, struct {
		Allowed      bool  `json:"allowed"`
		Remaining    int   `json:"remaining"`
		RetryAfterMS int64 `json:"retry_after_ms"`
		ResetAfterMS int64 `json:"reset_after_ms"`
	}{a.Allowed, a.Remaining, lockport.CeilMillis(a.RetryAfter), lockport.CeilMillis(a.ResetAfter)})
}
