package web_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/gateway/web"
)

// change is a line of an answer of changes.
type change struct {
	Op        string          `json:"op"`
	Space     string          `json:"space"`
	Partition *int            `json:"partition"`
	Seq       uint64          `json:"seq"`
	Key       string          `json:"key"`
	Value     json.RawMessage `json:"value"`
	Reason    string          `json:"reason"`
	Cursor    string          `json:"cursor"`
}

// changes asks for changes and reads the answer to its end.
func (d *testServer) changes(query string) (all []change) {
	d.t.Helper()
	r := d.want(200, "GET", "/v1/changes?"+query, "")
	for line := range strings.Lines(r.body) {
		var c change
		if err := json.Unmarshal([]byte(line), &c); err != nil {
			d.t.Fatalf("%v in %s", err, line)
		}
		all = append(all, c)
	}
	return all
}

// said puts lines into words: what happened, and the reason of an end or reset.
func said(all []change) string {
	var words []string
	for _, c := range all {
		word := c.Op
		switch {
		case c.Key != "":
			word += " " + c.Space + "/" + c.Key
		case c.Reason != "":
			word += " " + c.Reason
		}
		words = append(words, word)
	}
	return strings.Join(words, ", ")
}

// A client that polls gets what is there and then, from cursor to cursor, every change
// once; a cursor that cannot be followed is answered by a reset and all that is there.
func TestChangesByPolling(t *testing.T) {
	d := open(t, web.Config{})
	d.want(201, "POST", "/v1/spaces", seats)
	d.want(204, "PUT", "/v1/spaces/seats/entries/A1", `{"id":"A1","row":1}`)
	d.put("x", `{"n":1}`)
	poll := func(query, want string) string {
		t.Helper()
		all := d.changes(query)
		if got := said(all); got != want {
			t.Fatalf("%s: %s, want %s", query, got, want)
		}
		cursor := all[len(all)-1].Cursor
		if cursor == "" {
			t.Fatalf("%s: it ends without a cursor", query)
		}
		return "cursor=" + cursor
	}
	cursor := poll("spaces=seats&wait=0s", "snapshot seats/A1, snapshot_end, end wait")
	now := poll("cursor=now&wait=0s", "end wait")
	poll("spaces=seats&wait=50ms&"+cursor, "end wait")

	d.want(204, "PUT", "/v1/spaces/seats/entries/A1", `{"id":"A1","row":2}`)
	d.want(204, "DELETE", "/v1/spaces/seats/entries/A1", "")
	d.put("x", `{"n":2}`)
	next := poll("spaces=seats&limit=1&"+cursor, "updated seats/A1, end limit")
	next = poll("spaces=seats&limit=1&"+next, "removed seats/A1, end limit")
	poll("spaces=seats&wait=0s&"+next, "end wait")
	if all := d.changes("limit=3&" + now); len(all) != 4 {
		t.Errorf("of all spaces: %s", said(all))
	}
	body := fmt.Sprintf(`{"spaces":["seats"],"cursor":%q,"limit":2,"before":true}`, strings.TrimPrefix(cursor, "cursor="))
	if r := d.want(200, "POST", "/v1/changes", body); !strings.Contains(r.body, `"value":{"id":"A1","row":2},"before":{"id":"A1","row":1}`) {
		t.Errorf("a POST is answered by %s", r.body)
	}

	d.want(204, "DELETE", "/v1/spaces/seats", "")
	d.want(201, "POST", "/v1/spaces", seats)
	poll("spaces=seats&wait=0s&"+next, "reset changed, snapshot_end, end wait")
	poll("spaces=default&wait=0s&"+now, "reset changed, snapshot default/x, snapshot_end, end wait")
	for _, wrong := range []string{"curser=x", "limit=x", "limit=-1", "wait=10", "wait=1h"} {
		d.refused("INVALID", "GET", "/v1/changes?"+wrong, "")
	}
	d.refused("SPACE_NOT_FOUND", "GET", "/v1/changes?spaces=nowhere", "")
}

// stream is an open answer of changes.
type stream struct {
	t     *testing.T
	body  io.Closer
	lines *bufio.Reader
}

// follow opens a stream and returns it with its first line read, which is a cursor.
func (d *testServer) follow(query string) (*stream, change) {
	d.t.Helper()
	req, err := http.NewRequestWithContext(d.t.Context(), http.MethodGet, "http://"+d.addr+"/v1/changes?"+query, http.NoBody)
	if err != nil {
		d.t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { _ = resp.Body.Close() })
	s := &stream{d.t, resp.Body, bufio.NewReader(resp.Body)}
	first, ok := s.next()
	if !ok || first.Op != "mark" || first.Cursor == "" {
		d.t.Fatalf("a stream begins with %+v", first)
	}
	return s, first
}

// next returns the next whole line, false if the stream has ended.
func (s *stream) next() (c change, ok bool) {
	s.t.Helper()
	line, err := s.lines.ReadBytes('\n')
	if err != nil {
		return c, false
	}
	if err := json.Unmarshal(line, &c); err != nil {
		s.t.Fatalf("%v in %s", err, line)
	}
	return c, true
}

// A stream sends every change as it comes, says where it is when nothing does, and
// ends with a cursor when the member is about to stop.
func TestChangesAsAStream(t *testing.T) {
	d := open(t, web.Config{Limits: web.Limits{Feeds: web.FeedLimits{Mark: 50 * time.Millisecond, CursorEvery: 20 * time.Millisecond}}})
	s, _ := d.follow("cursor=now")
	for i := range 3 {
		d.put("k", fmt.Sprintf(`{"n":%d}`, i))
		c, _ := s.next()
		for c.Op == "mark" {
			c, _ = s.next()
		}
		if want := fmt.Sprintf(`{"n":%d}`, i); string(c.Value) != want {
			t.Fatalf("%+v, want %s", c, want)
		}
	}
	behind, _ := s.next()
	if again, _ := s.next(); behind.Op != "mark" || again.Op != "mark" {
		t.Fatalf("a stream that rests says %+v, %+v", behind, again)
	}
	if got := said(d.changes("wait=0s&cursor=" + behind.Cursor)); got != "end wait" {
		t.Errorf("behind the last change: %s", got)
	}
	if err := d.server.Close(); err != nil {
		t.Fatal(err)
	}
	for {
		c, ok := s.next()
		if !ok {
			t.Fatal("the member stops without a word")
		}
		if c.Op == "end" && c.Reason == "drain" && c.Cursor != "" {
			return
		}
	}
}

// A client that stops reading is cut off. What waits for it until then is bounded,
// whatever is written meanwhile; and from the last cursor that it had it goes on
// without missing anything.
func TestChangesToASlowReader(t *testing.T) {
	const (
		readers   = 8
		valueSize = 32 << 10
		writes    = 1500 // 47 MiB, far beyond what sockets hold
		queue     = 64 << 10
		patience  = 3 * time.Second
	)
	d := open(t, web.Config{Limits: web.Limits{Feeds: web.FeedLimits{Write: patience, QueueBytes: queue}}})
	value := `{"v":"` + strings.Repeat("x", valueSize) + `"}`
	streams := make([]*stream, readers)
	var first change
	for i := range streams {
		streams[i], first = d.follow("cursor=now")
	}
	most := 0
	for i := range writes {
		d.put(fmt.Sprint("k", i%10), value)
		if i%100 == 0 {
			most = max(most, d.metric("spacegrid_changes_queue_bytes"))
		}
	}
	if most == 0 || most > readers*2*(queue+2*valueSize) {
		t.Errorf("%d bytes waited for %d readers", most, readers)
	}
	for began := time.Now(); d.metric(`spacegrid_changes_ended_total{reason="slow"}`) < readers; {
		if time.Since(began) > time.Minute {
			t.Fatal("the readers were not cut off")
		}
		time.Sleep(patience / 10)
	}

	seen, cursor := map[int]uint64{}, first.Cursor
	var since []change // the last cursor
	for {
		c, ok := streams[0].next()
		if !ok {
			break
		}
		if since = append(since, c); c.Cursor != "" {
			d.inOrder(seen, since)
			since, cursor = nil, c.Cursor
		}
	}
	got := d.inOrder(seen, nil)
	if got == 0 || got == writes {
		t.Fatalf("%d changes of %d before the cut", got, writes)
	}
	for d.inOrder(seen, nil) < writes {
		more := d.changes("limit=500&wait=10s&cursor=" + cursor)
		if len(more) == 1 {
			t.Fatalf("%d changes of %d", d.inOrder(seen, nil), writes)
		}
		d.inOrder(seen, more)
		cursor = more[len(more)-1].Cursor
	}
}

// inOrder checks that changes follow each other, partition by partition, and those that
// were seen before. It returns how many there have been.
func (d *testServer) inOrder(seen map[int]uint64, more []change) (all uint64) {
	d.t.Helper()
	const first = 1 // the change that defined the space
	for _, c := range more {
		if c.Op != "written" && c.Op != "updated" {
			continue
		}
		if want := max(seen[*c.Partition], first) + 1; c.Seq != want {
			d.t.Fatalf("partition %d: change %d, want %d", *c.Partition, c.Seq, want)
		}
		seen[*c.Partition] = c.Seq
	}
	for _, seq := range seen {
		all += seq - first
	}
	return all
}

// metric returns the value of a metric, 0 if there is none.
func (d *testServer) metric(name string) int {
	d.t.Helper()
	for line := range strings.Lines(d.want(200, "GET", "/metrics", "").body) {
		if text, ok := strings.CutPrefix(line, name+" "); ok {
			v, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
			if err != nil {
				d.t.Fatal(err)
			}
			return int(v)
		}
	}
	return 0
}
