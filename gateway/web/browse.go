package web

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// How many entries or dead letters a page has unless the client says, and at most. Each may have
// a megabyte.
const (
	usualPage = 50
	maxPage   = 200
)

// browse answers with one page of a space, which costs as much however large the space is.
func (s *Server) browse(w http.ResponseWriter, r *http.Request) error {
	def, err := s.space(r)
	if err != nil {
		return err
	}
	from, limit, err := pageQuery(r)
	if err != nil {
		return err
	}
	entries, next, done, err := s.grid.Page(r.Context(), def.ID, from, limit)
	if err != nil {
		return err
	}
	body := []byte(`{"entries":[`)
	for i := range entries {
		if i > 0 {
			body = append(body, ',')
		}
		if body, err = appendEntry(body, &entries[i]); err != nil {
			return err
		}
		if body, err = s.withLease(r.Context(), body, &def, &entries[i]); err != nil {
			return err
		}
	}
	body = appendWarning(append(body, ']'), ignoredParameters(r, "after", "limit"))
	if !done {
		body = fmt.Appendf(body, `,"next":"%d:%d"`, next.Partition, next.Order)
	}
	return writeBody(w, http.StatusOK, typeJSON, append(body, '}', '\n'))
}

// pageQuery reads ?after= and ?limit=.
func pageQuery(r *http.Request) (grid.Bookmark, int, error) {
	limit, err := queryNumber(r, "limit", usualPage, 1, maxPage)
	if err != nil {
		return grid.Bookmark{}, 0, err
	}
	after, err := parseBookmark(cmp.Or(r.URL.Query().Get("after"), "0:0"))
	return after, int(limit), err
}

// parseBookmark reads a partition and a number in it.
func parseBookmark(text string) (grid.Bookmark, error) {
	left, right, _ := strings.Cut(text, ":")
	p, err := strconv.ParseUint(left, 10, 16)
	n, err2 := strconv.ParseUint(right, 10, 64)
	if err != nil || err2 != nil {
		return grid.Bookmark{}, invalid(strconv.Quote(text)+" is not PARTITION:NUMBER", "take it from an earlier answer")
	}
	return grid.Bookmark{Partition: space.PartitionID(p), Order: n}, nil
}
