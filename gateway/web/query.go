package web

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// maxTake bounds what one take removes: its answer is one object.
const maxTake = space.MaxOps

// usualQueryPage is the size of a page of a query that gives no limit.
const usualQueryPage = 100

// flushBytes is how much of a streamed answer is gathered before it is sent.
const flushBytes = 32 << 10

// matchRequest is the body of read, take, query, change, claim and explain.
type matchRequest struct {
	filterRequest
	Limit     int  `json:"limit"`
	AllowScan bool `json:"allow_scan"`
	// Local reads from the nearest replica, which may be stale.
	Local bool `json:"local"`
	// Archive also searches entries that are not in memory.
	Archive bool `json:"archive"`
	// Consistent reads all partitions at one moment.
	Consistent bool `json:"consistent"`
	// WaitMS is how long to wait for an entry, if there is none.
	WaitMS int `json:"wait_ms"`
}

// notArchived refuses to look for something in the archive.
func notArchived() error {
	return invalid("only queries, and reads that do not wait, look into the archive", "take, claim and change archived entries by key")
}

// notConsistent refuses a snapshot for a request that changes entries or waits for them.
func notConsistent() error {
	return invalid("only queries, and reads that do not wait, read a snapshot", `leave out "consistent"`)
}

// filterRequest says which entries are meant.
type filterRequest struct {
	Template json.RawMessage `json:"template"`
	Where    string          `json:"where"` // a condition
	Args     json.RawMessage `json:"args"`  // of the condition
}

// filter returns the filter, nil if everything passes.
func (q *filterRequest) filter() (grid.Filter, error) {
	t, err := form.ParseTemplate(q.Template)
	if err != nil {
		return nil, err
	}
	args, err := form.ParseArgs(q.Args)
	if err != nil {
		return nil, err
	}
	f := form.Filter{Template: t, Where: q.Where, Args: args}
	return f.Parse()
}

// parseMatch reads the body of a request for matching entries.
func parseMatch(r *http.Request, limit int) (matchRequest, grid.Filter, error) {
	m := matchRequest{Limit: limit}
	if err := readJSON(r, &m); err != nil {
		return m, nil, err
	}
	f, err := m.parse()
	return m, f, err
}

// parse checks the request and returns its filter.
func (m *matchRequest) parse() (grid.Filter, error) {
	if m.Limit < 0 {
		return nil, invalid("the limit is negative", "")
	}
	return m.filter()
}

// readMatch answers with the first entries that match, one if nothing is said;
// none is an error.
func (s *Server) readMatch(w http.ResponseWriter, r *http.Request) error {
	m, f, err := parseMatch(r, 1)
	if err != nil {
		return err
	}
	wait, ctx, end, err := s.waitContext(w, r, m.WaitMS)
	if err != nil {
		return err
	}
	if wait > 0 {
		if m.Local {
			return end(invalid("a read that waits is never local", ""))
		}
		if m.Archive {
			return end(notArchived())
		}
		if m.Consistent {
			return end(notConsistent())
		}
		es, err := s.grid.ReadMatch(ctx, r.PathValue("space"), f, grid.ReadOptions{Limit: min(max(m.Limit, 1), s.limits.QueryEntries), Wait: wait, AllowScan: m.AllowScan})
		return s.sendMatches(w, r, &m, f, es, es, end(err))
	}
	a, err := s.collectMatches(r.WithContext(ctx), m, f)
	if err = end(err); err != nil {
		return err
	}
	switch {
	case a.count == 0 && a.memoryOnly:
		return s.nothingInMemory(r)
	case a.count == 0:
		return problem(codeNotFound, "nothing matches")
	}
	return a.send(w)
}

// takeMatch removes entries that match, one if nothing is said, and answers
// with them; none is an error.
func (s *Server) takeMatch(w http.ResponseWriter, r *http.Request) error {
	m, f, err := parseMatch(r, 1)
	switch {
	case err != nil:
		return err
	case m.Local:
		return invalid("a take is never local", "")
	case m.Archive:
		return notArchived()
	case m.Consistent:
		return notConsistent()
	case m.Limit == 0 || m.Limit > maxTake:
		return invalid(fmt.Sprintf("a take removes 1 to %d entries", maxTake), "repeat it for more")
	}
	wait, ctx, end, err := s.waitContext(w, r, m.WaitMS)
	if err != nil {
		return err
	}
	es, err := s.grid.TakeMatch(ctx, r.PathValue("space"), f, grid.TakeOptions{Limit: m.Limit, Wait: wait, AllowScan: m.AllowScan})
	return s.sendMatches(w, r, &m, f, es, nil, end(err))
}

// nothingMatches says of ErrNotFound that it is about a filter.
func nothingMatches(err error) error {
	if errors.Is(err, grid.ErrNotFound) {
		return problem(codeNotFound, "nothing matches")
	}
	return err
}

// sendMatches answers with the entries and the error that a request by filter has brought.
// staying are those of them that can still be seen.
func (s *Server) sendMatches(w http.ResponseWriter, r *http.Request, m *matchRequest, f grid.Filter, es, staying []grid.Entry, err error) error {
	if len(es) == 0 {
		return nothingMatches(err)
	}
	a := matchResponse{cut: err}
	if s.memoryLimited(r) {
		// Only a read gets here. Ruling out further matches would take a pass over the archive.
		a.more = len(es) >= min(m.Limit, s.limits.QueryEntries)
	} else {
		a.more = err != nil || form.More(r.Context(), s.grid, r.PathValue("space"), f, m.AllowScan, staying)
	}
	for i := range es {
		if err := a.add(&es[i]); err != nil {
			return err
		}
	}
	return a.send(w)
}

// query answers with all entries that match, as one object within its limits, or
// as a stream of lines without any.
func (s *Server) query(w http.ResponseWriter, r *http.Request) error {
	var m queryRequest
	if err := readJSON(r, &m); err != nil {
		return err
	}
	f, err := m.parse()
	if err != nil {
		return err
	}
	if m.WaitMS != 0 {
		return invalid("a query does not wait", "read, take and claim do")
	}
	if queryFlag(r, "stream") || strings.Contains(r.Header.Get("Accept"), typeLines) {
		return s.streamQuery(w, r, m, f)
	}
	ctx, cancel := s.withTimeout(r.Context(), s.limits.RequestTimeout)
	defer cancel()
	var a *matchResponse
	if r = r.WithContext(ctx); m.OrderBy != "" || m.After != nil {
		a, err = s.collectPage(r, m.options(), f)
	} else {
		a, err = s.collectMatches(r, m.matchRequest, f)
	}
	if err != nil {
		return err
	}
	a.warning = cmp.Or(ignoredParameters(r, "stream"), s.grid.QueryWarning(ctx, r.PathValue("space"), f, m.OrderBy))
	if a.warning == "" && a.count == 0 && (m.Where != "" || m.OrderBy != "") {
		a.warning = m.advice(s.grid, r)
	}
	return a.send(w)
}

// matchResponse builds a JSON response that lists entries.
type matchResponse struct {
	body  []byte
	count int
	more  bool  // there are more than the limits allow
	cut   error // why the request has ended after it had got these

	memoryOnly bool   // the archive was not searched
	next       string // the cursor of the next page
	warning    string
}

func (a *matchResponse) add(e *grid.Entry) (err error) {
	if a.count == 0 {
		a.body = append(a.body, `{"entries":[`...)
	} else {
		a.body = append(a.body, ',')
	}
	a.count++
	a.body, err = appendEntry(a.body, e)
	return err
}

func (a *matchResponse) send(w http.ResponseWriter) error {
	if a.count == 0 {
		a.body = append(a.body, `{"entries":[`...)
	}
	a.body = fmt.Appendf(a.body, `],"more":%t`, a.more)
	if a.memoryOnly {
		a.body = append(a.body, memoryOnlyField...)
	}
	if a.next != "" {
		a.body = fmt.Appendf(a.body, `,"next":%q`, a.next)
	}
	if a.body = appendWarning(a.body, a.warning); a.cut == nil {
		return writeBody(w, http.StatusOK, typeJSON, append(a.body, "}\n"...))
	}
	text, err := json.Marshal(problemOf(a.cut))
	if err != nil {
		return err
	}
	return writeBody(w, http.StatusMultiStatus, typeJSON, fmt.Appendf(a.body, `,"error":%s}`+"\n", text))
}

// collectMatches collects the entries that match, up to the limits of one object.
func (s *Server) collectMatches(r *http.Request, m matchRequest, f grid.Filter) (*matchResponse, error) {
	a := &matchResponse{memoryOnly: s.memoryOnly(r, m.Archive)}
	most := s.limits.QueryEntries
	if m.Limit > 0 {
		most = min(most, m.Limit)
	}
	// One more tells whether there are more.
	o := grid.QueryOptions{Limit: most + 1, AllowScan: m.AllowScan, Local: m.Local, Archive: m.Archive, Consistent: m.Consistent}
	for e, err := range s.grid.Query(r.Context(), r.PathValue("space"), f, o) {
		if err != nil && a.count < most {
			return nil, err
		}
		if a.count == most || len(a.body)+len(e.Value) > s.limits.QueryBytes {
			a.more = true
			break
		}
		if err := a.add(&e); err != nil {
			return nil, err
		}
	}
	return a, nil
}

// streamQuery sends matching entries as lines while they are found. The last
// line of a stream that breaks off is {"error": problem}; a complete one ends
// with {"end": count}, so that a cut connection is not taken for the end.
func (s *Server) streamQuery(w http.ResponseWriter, r *http.Request, m queryRequest, f grid.Filter) error {
	rc := http.NewResponseController(w)
	var buf []byte
	count, begun := 0, false
	flush := func() error {
		begun = true
		// Each part has its own time; a recorder has no deadlines and is not slow.
		_ = rc.SetWriteDeadline(time.Now().Add(s.limits.BodyTimeout))
		if _, err := w.Write(buf); err != nil {
			return errAnswered
		}
		buf = buf[:0]
		// A writer that cannot flush sends at the end.
		_ = rc.Flush()
		return nil
	}
	scope := ""
	if s.memoryOnly(r, m.Archive) {
		scope = memoryOnlyField
	}
	scope = string(appendWarning([]byte(scope), cmp.Or(ignoredParameters(r, "stream"), s.grid.QueryWarning(r.Context(), r.PathValue("space"), f, m.OrderBy))))
	w.Header().Set("Content-Type", typeLines)
	w.Header().Set("Cache-Control", "no-store")
	o := m.options()
	if m.Limit > 0 && m.Limit < math.MaxInt {
		o.Limit++ // one more tells whether there are more
	}
	for e, err := range s.grid.Query(r.Context(), r.PathValue("space"), f, o) {
		if m.Limit > 0 && count == m.Limit {
			buf = fmt.Appendf(buf, `{"end":%d,"more":true%s}`+"\n", count, scope)
			return flush()
		}
		if err == nil {
			buf, err = appendEntry(buf, &e)
		}
		if err != nil && !begun && count == 0 {
			return err
		}
		if err != nil {
			text, failed := json.Marshal(map[string]*Problem{"error": problemOf(err)})
			if failed != nil {
				return failed
			}
			buf = append(append(buf, text...), '\n')
			return flush()
		}
		buf = append(buf, '\n')
		count++
		if len(buf) >= flushBytes {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	buf = fmt.Appendf(buf, `{"end":%d%s}`+"\n", count, scope)
	return flush()
}
