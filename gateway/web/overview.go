package web

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// overviewTimeout is how long a process without a member waits for one before it asks the next.
const overviewTimeout = 3 * time.Second

func (s *Server) overview(w http.ResponseWriter, r *http.Request) error {
	b, err := s.askAny(r.Context(), "overview")
	if err != nil {
		return err
	}
	return writeBody(w, http.StatusOK, typeJSON, append(b, '\n'))
}

// since returns a handler that answers with the part of a growing list that comes ?after= a number.
func since(what, field string) func(*Server, http.ResponseWriter, *http.Request) error {
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		after, err := queryNumber(r, "after", 0, 0, math.MaxInt64)
		if err != nil {
			return err
		}
		b, err := s.askAny(r.Context(), fmt.Sprint(what, " ", after))
		if err != nil {
			return err
		}
		return writeBody(w, http.StatusOK, typeJSON, fmt.Appendf(nil, "{%q:%s}\n", field, b))
	}
}

// askAny puts a question about the whole grid to the member in this process, or without one to
// the first that answers it.
func (s *Server) askAny(ctx context.Context, what string) ([]byte, error) {
	if node := s.grid.Node(); node != nil {
		return node.Inspect(ctx, what)
	}
	why := "no member answers"
	for _, m := range s.grid.Members() {
		one, cancel := context.WithTimeout(ctx, overviewTimeout)
		b, err := s.grid.Inspect(one, m.ID, what)
		cancel()
		if err == nil {
			return b, nil
		}
		if errors.Is(err, grid.ErrInvalid) {
			why = "the members that answer run a release that has no overview"
		}
	}
	return nil, problem(codeUnavailable, why)
}

// queryNumber reads a whole number from the query, which is usual if it is not there.
func queryNumber(r *http.Request, name string, usual, least, most int64) (int64, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return usual, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < least || n > most {
		return 0, invalid(fmt.Sprintf("%s is a whole number from %d to %d", name, least, most), "")
	}
	return n, nil
}
