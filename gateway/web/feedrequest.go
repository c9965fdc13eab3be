package web

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// fromNow is passed instead of a cursor to skip the snapshot.
const fromNow = "now"

// feedRequest says which changes a client wants, and for how long: in the query, or
// as the body of a POST, since a cursor of many partitions is long for an address.
type feedRequest struct {
	Spaces []string `json:"spaces"` // none: all
	Cursor string   `json:"cursor"` // empty: a snapshot first; or fromNow
	Limit  int      `json:"limit"`  // changes; 0: any number
	Wait   string   `json:"wait"`   // a duration; empty: no end
	Before bool     `json:"before"` // with the values that changes replaced
	Claims bool     `json:"claims"` // claims and releases too
	// Elements also reports the elements of structures.
	Elements bool `json:"elements"`
	// Consistent makes the snapshot one moment of all partitions.
	Consistent bool `json:"consistent"`

	wait *time.Duration // nil: no end
}

// parseFeedRequest reads a request; most is the longest wait.
func parseFeedRequest(r *http.Request, most time.Duration) (req feedRequest, err error) {
	if r.Method == http.MethodPost {
		err = readJSON(r, &req)
	} else {
		err = req.query(r)
	}
	if err != nil {
		return req, err
	}
	if req.Limit < 0 {
		return req, invalid("the limit is negative", "")
	}
	if req.Wait == "" {
		return req, nil
	}
	d, err := time.ParseDuration(req.Wait)
	if err != nil || d < 0 || d > most {
		return req, invalid(fmt.Sprintf("the wait %q is not a duration of 0s to %v", req.Wait, most), "write wait=10s, and ask again for more")
	}
	req.wait = &d
	return req, nil
}

// query reads the query of an address. What it does not know it refuses: without a
// misspelt cursor everything would come once more.
func (req *feedRequest) query(r *http.Request) (err error) {
	for name, values := range r.URL.Query() {
		last := values[len(values)-1]
		switch name {
		case "spaces":
			for _, v := range values {
				req.Spaces = append(req.Spaces, strings.FieldsFunc(v, func(c rune) bool { return c == ',' })...)
			}
		case "cursor":
			req.Cursor = last
		case "limit":
			if req.Limit, err = strconv.Atoi(last); err != nil {
				return invalid(fmt.Sprintf("the limit %q is not a number", last), "")
			}
		case "wait":
			req.Wait = last
		case "before":
			req.Before, _ = parseFlag(last)
		case "claims":
			req.Claims, _ = parseFlag(last)
		case "elements":
			req.Elements, _ = parseFlag(last)
		case "consistent":
			var valid bool
			req.Consistent, valid = parseFlag(last)
			if !valid {
				return invalid(fmt.Sprintf("consistent is %q", last), "write consistent=1")
			}
		default:
			return invalid(fmt.Sprintf("there is no parameter %q", name), "say spaces, cursor, limit, wait, before, claims, elements or consistent")
		}
	}
	return nil
}

// options says where the watch begins.
func (req *feedRequest) options() grid.WatchOptions {
	o := grid.WatchOptions{Claims: req.Claims, Elements: req.Elements, Now: req.Cursor == fromNow, Consistent: req.Consistent}
	if !o.Now {
		o.From = grid.Cursor(req.Cursor)
	}
	return o
}

// end says when the client has what it wants, if it is asked from now on.
func (req *feedRequest) end(now time.Time, quiet time.Duration) feedEnd {
	x := feedEnd{most: req.Limit, quiet: quiet, last: now, complete: req.Cursor != "" && req.Cursor != fromNow}
	if req.wait != nil {
		x.until, x.hard = now.Add(*req.wait), now.Add(max(*req.wait, pollAtLeast))
	}
	return x
}
