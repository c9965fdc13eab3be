package web

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/spacegrid/spacegrid/internal/admin/hotkeys"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

func (s *Server) listJobs(w http.ResponseWriter, r *http.Request) error {
	limit, err := queryNumber(r, "limit", jobs.DefaultLimit, 0, jobs.MaxLimit)
	if err != nil {
		return err
	}
	query := r.URL.Query()
	selection := jobs.Selection{State: jobs.State(query.Get("state")), Limit: int(limit)}
	if key := query.Get("key"); key != "" {
		selection.Key = []byte(key)
	}
	q, err := jobs.Open(r.Context(), s.grid, r.PathValue("space"))
	if err != nil {
		return err
	}
	listing, err := q.List(r.Context(), selection)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, listing)
}

// jobRequest selects one job by its key, or all dead jobs.
type jobRequest struct {
	Key json.RawMessage `json:"key"`
	All bool            `json:"all"`
}

// readJobRequest reads the body of a request that takes a right on the whole queue, as claims do.
func readJobRequest(r *http.Request, right access.Right, body any) error {
	if err := access.From(r.Context()).Check(access.Need{Right: right, Name: r.PathValue("space")}); err != nil {
		return err
	}
	return readJSON(r, body)
}

func (s *Server) retryJobs(w http.ResponseWriter, r *http.Request) error {
	var in jobRequest
	if err := readJobRequest(r, access.Write, &in); err != nil {
		return err
	}
	return s.onJobs(w, r, in, (*jobs.Queue).Retry, (*jobs.Queue).RetryAll)
}

func (s *Server) cancelJobs(w http.ResponseWriter, r *http.Request) error {
	var in struct {
		jobRequest
		Dead bool `json:"dead"`
	}
	switch err := readJobRequest(r, access.Take, &in); {
	case err != nil:
		return err
	case in.Dead:
		return s.onJobs(w, r, in.jobRequest, (*jobs.Queue).Discard, (*jobs.Queue).DiscardAll)
	case in.All:
		return invalid("only dead jobs can be cancelled all at once", `add "dead":true, or give a key`)
	}
	return s.onJobs(w, r, in.jobRequest, (*jobs.Queue).Cancel, nil)
}

func (s *Server) rescheduleJob(w http.ResponseWriter, r *http.Request) error {
	var in struct {
		Key json.RawMessage `json:"key"`
		At  time.Time       `json:"at"`
		In  string          `json:"in"`
	}
	if err := readJobRequest(r, access.Write, &in); err != nil {
		return err
	}
	if delay, err := time.ParseDuration(in.In); err == nil && delay >= 0 && in.At.IsZero() {
		in.At = s.grid.Wall().Add(delay)
	} else if in.In != "" || in.At.IsZero() {
		return invalid("give either at, a time in RFC 3339, or in, a duration", `"in":"0s" runs the job now`)
	}
	return s.onJobs(w, r, jobRequest{Key: in.Key}, func(q *jobs.Queue, ctx context.Context, key []byte) error { return q.Reschedule(ctx, key, in.At) }, nil)
}

// onJobs calls one for the key of a request, or all, and answers with the outcome.
func (s *Server) onJobs(
	w http.ResponseWriter, r *http.Request, in jobRequest,
	one func(*jobs.Queue, context.Context, []byte) error, all func(*jobs.Queue, context.Context) (jobs.Outcome, error),
) error {
	q, err := jobs.Open(r.Context(), s.grid, r.PathValue("space"))
	outcome := jobs.Outcome{Done: 1}
	switch {
	case err != nil:
	case in.All && len(in.Key) > 0:
		err = invalid("give a key or all, not both", "")
	case in.All:
		if outcome, err = all(q, r.Context()); err != nil && outcome.Done > 0 {
			p := problemOf(err)
			p.Hint = fmt.Sprintf("%d jobs were done before this error; repeat the request for the others", outcome.Done)
			err = p
		}
	default:
		var key []byte
		if key, err = parseKey(in.Key); err == nil {
			err = one(q, r.Context(), key)
		}
	}
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, outcome)
}

func (s *Server) runSchedule(w http.ResponseWriter, r *http.Request) error {
	err := jobs.RunSchedule(r.Context(), s.grid, r.PathValue("unit"), r.PathValue("schedule"))
	if err == nil {
		w.WriteHeader(http.StatusAccepted)
	}
	return err
}

func (s *Server) forgetSchedule(w http.ResponseWriter, r *http.Request) error {
	err := jobs.ForgetSchedule(r.Context(), s.grid, r.PathValue("unit"), r.PathValue("schedule"))
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (s *Server) hotKeys(w http.ResponseWriter, r *http.Request) error {
	report, err := hotkeys.Read(r.Context(), s.grid, r.PathValue("space"))
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, report)
}
