package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/live"
)

// onSink returns a handler that does something to the sink of the path and has nothing to say.
func onSink(do func(*grid.Grid, context.Context, string) error) func(*Server, http.ResponseWriter, *http.Request) error {
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		return sinkDone(w, do(s.grid, r.Context(), r.PathValue("sink")))
	}
}

// setPaused returns a handler that pauses the sink of the path, or resumes it.
func setPaused(paused bool) func(*Server, http.ResponseWriter, *http.Request) error {
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		return sinkDone(w, s.grid.AlterSink(r.Context(), r.PathValue("sink"), grid.SinkAlteration{Paused: &paused}))
	}
}

// onLetter returns a handler that settles the dead letter of the path.
func onLetter(settle func(*grid.Grid, context.Context, string, grid.DeadLetterID) error) func(*Server, http.ResponseWriter, *http.Request) error {
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		at, err := parseBookmark(r.PathValue("letter"))
		if err != nil {
			return err
		}
		return sinkDone(w, settle(s.grid, r.Context(), r.PathValue("sink"), letterAt(at)))
	}
}

func letterAt(b grid.Bookmark) grid.DeadLetterID {
	return grid.DeadLetterID{Partition: b.Partition, Seq: space.Seq(b.Order)}
}

func sinkDone(w http.ResponseWriter, err error) error {
	if err != nil {
		return sinkProblem(err)
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// sinkProblem says of sinks what the codes say of entries.
func sinkProblem(err error) *Problem {
	p := problemOf(err)
	switch {
	case errors.Is(err, grid.ErrNoSink):
		p = problem(codeNotFound, detail(err))
	case errors.Is(err, grid.ErrSinkConflict):
		p = problem(codeExists, detail(err))
		p.Hint = "Choose another name, or alter the sink."
	case p.Hint == codeConflict.Hint:
		p.Hint = "Put right what the reason says, or drop the letter."
	case p.Code == codeInternal.ID: // it is the sink that has failed, not the member
		p.Hint = "GET /v1/overview says how the sink is."
	}
	return p
}

// letterJSON is a dead letter as clients see it.
type letterJSON struct {
	ID     string          `json:"id"`
	Parked bool            `json:"parked"`
	Space  string          `json:"space"`
	Key    json.RawMessage `json:"key"`
	Op     string          `json:"op"`
	At     time.Time       `json:"at"`
	Reason string          `json:"reason"`
	Value  json.RawMessage `json:"value,omitempty"`
}

func (s *Server) listLetters(w http.ResponseWriter, r *http.Request) error {
	after, limit, err := pageQuery(r)
	if err != nil {
		return err
	}
	letters, err := s.grid.DeadLetters(r.Context(), r.PathValue("sink"), letterAt(after), limit)
	if err != nil {
		return sinkProblem(err)
	}
	list := make([]letterJSON, len(letters))
	for i, l := range letters {
		list[i] = letterJSON{
			ID: fmt.Sprintf("%d:%d", l.Partition, l.Seq), Parked: l.Parked, Space: l.Space, Key: live.AppendKey(nil, l.Key),
			Op: l.Op, At: l.At.UTC(), Reason: l.Reason, Value: letterValue(l.Value),
		}
	}
	return writeJSON(w, http.StatusOK, map[string][]letterJSON{"letters": list})
}

// letterValue returns a value as fields if it reads as such: a letter does not say its kind.
func letterValue(value []byte) []byte {
	if len(value) == 0 {
		return nil
	}
	if b, err := msgp.AppendJSON(nil, value); err == nil && msgp.KindOf(value) == msgp.Map {
		return b
	}
	b, _ := live.AppendEntryValue(nil, &grid.Entry{Kind: grid.Bytes, Value: value}) // any bytes will do
	return b
}
