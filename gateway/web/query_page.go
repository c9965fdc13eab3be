package web

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// queryRequest is the body of a query.
type queryRequest struct {
	matchRequest
	OrderBy string `json:"order_by"` // a field; "-field" for descending order
	// After is the "next" of the previous page. Empty asks for the first page, also without an order.
	After *string `json:"after"`
}

func (q *queryRequest) options() grid.QueryOptions {
	o := grid.QueryOptions{Limit: q.Limit, AllowScan: q.AllowScan, Local: q.Local, Archive: q.Archive, Consistent: q.Consistent, OrderBy: q.OrderBy}
	if q.After != nil {
		o.After = *q.After
	}
	return o
}

// advice returns the likely reason why a query has found nothing, or "".
func (q *queryRequest) advice(g *grid.Grid, r *http.Request) string {
	args, _ := form.ParseArgs(q.Args) // they were parsed before
	f := form.Filter{Where: q.Where, Args: args}
	if advice := f.Advice(r.Context(), g, r.PathValue("space")); advice != "" || q.OrderBy == "" || q.options().After != "" {
		return advice
	}
	return "no match has the field of order_by " + q.OrderBy
}

// collectPage reads one page of a query that has an order or a cursor.
func (s *Server) collectPage(r *http.Request, o grid.QueryOptions, f grid.Filter) (*matchResponse, error) {
	def, err := s.space(r)
	if err != nil {
		return nil, err
	}
	ctx := r.Context()
	if o.Local || def.Mode == space.Eventual {
		ctx = hosting.WithOptions(ctx, hosting.Options{LocalReads: def.ID}) // for the clocks of leases
	}
	for o.Limit = min(cmp.Or(o.Limit, usualQueryPage), s.limits.QueryEntries); ; {
		page, err := s.grid.QueryPage(ctx, def.Name, f, o)
		if err != nil {
			return nil, err
		}
		a := &matchResponse{memoryOnly: s.memoryOnly(r, o.Archive), more: page.Next != "", next: page.Next}
		for i := range page.Values {
			e := &page.Values[i]
			if i > 0 && len(a.body)+len(e.Value) > s.limits.QueryBytes {
				break
			}
			if err := a.add(e); err != nil {
				return nil, err
			}
			if a.body, err = s.withLease(ctx, a.body, &def, e); err != nil {
				return nil, err
			}
		}
		if a.count == len(page.Values) {
			return a, nil
		}
		o.Limit = a.count // a cursor is only given for the end of a page
	}
}

// withLease adds "lease_ms", the time that an entry has left, to the entry's object at the end of dst.
func (s *Server) withLease(ctx context.Context, dst []byte, def *space.Definition, e *grid.Entry) ([]byte, error) {
	if e.Deadline == space.Never {
		return dst, nil
	}
	now, err := s.grid.Clock(ctx, def.PartitionOf(e.Key, s.grid.Partitions()))
	return fmt.Appendf(dst[:len(dst)-1], `,"lease_ms":%d}`, max(e.Deadline.Sub(now), 0).Milliseconds()), err
}

// ignoredParameters returns a warning about the parameters of the URL that a query does not know, or "".
// They are not refused, because earlier releases have accepted them.
func ignoredParameters(r *http.Request, known ...string) string {
	unknown := slices.DeleteFunc(slices.Sorted(maps.Keys(r.URL.Query())), func(name string) bool { return slices.Contains(known, name) })
	if len(unknown) == 0 {
		return ""
	}
	return fmt.Sprintf("ignored in the URL: %s; send where, order_by and other options in the JSON body of POST /v1/spaces/%s/query",
		clipText(strings.Join(unknown, ", ")), r.PathValue("space"))
}

// appendWarning appends the member "warning" of an object, unless the text is empty.
func appendWarning(dst []byte, text string) []byte {
	if text == "" {
		return dst
	}
	quoted, _ := json.Marshal(text) //nolint:errchkjson // every string has JSON
	return append(append(dst, `,"warning":`...), quoted...)
}
