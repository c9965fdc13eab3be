package surface

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
)

// routes lists what the OpenAPI document says, but for its words for people.
func routes(t *testing.T) []string {
	text, err := os.ReadFile(filepath.Join(root, "gateway", "web", "openapi.json"))
	if err != nil {
		t.Fatal(err)
	}
	var doc struct {
		Paths      map[string]any `json:"paths"`
		Components map[string]any `json:"components"`
	}
	if err := json.Unmarshal(text, &doc); err != nil {
		t.Fatal(err)
	}
	var items []string
	for path, methods := range doc.Paths {
		for method, operation := range methods.(map[string]any) {
			flatten(&items, strings.ToUpper(method)+" "+path, operation)
		}
	}
	flatten(&items, "component", doc.Components)
	return items
}

// flatten adds a line for each value in v and for each object. Elements of arrays are
// told apart by their names, not by their places.
func flatten(items *[]string, at string, v any) {
	switch v := v.(type) {
	case map[string]any:
		*items = append(*items, at)
		for name, x := range v {
			_, words := x.(string)
			if words && slices.Contains([]string{"description", "summary", "title"}, name) {
				continue
			}
			flatten(items, at+" "+name, x)
		}
	case []any:
		for _, x := range v {
			flatten(items, at+elementName(x), x)
		}
	default:
		*items = append(*items, fmt.Sprintf("%s: %v", at, v))
	}
}

// elementName returns what an object in an array is told from its neighbours by.
func elementName(x any) string {
	object, _ := x.(map[string]any)
	for _, member := range []string{"name", "$ref", "type"} {
		if text, ok := object[member].(string); ok {
			return " " + text
		}
	}
	return ""
}

// redisCommands lists the commands as COMMAND tells clients of them.
func redisCommands(*testing.T) []string {
	var items []string
	var add func([]resp.Spec)
	add = func(specs []resp.Spec) {
		for i := range specs {
			s := &specs[i]
			items = append(items, fmt.Sprintf("%s arity %d keys %d %d %d %s", s.Name, s.Arity, s.Keys.First, s.Keys.Last, s.Keys.Step, s.Keys.Behind))
			add(s.Subcommands)
		}
	}
	add(resp.NewTable().Specs())
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return items
}

// member is a member with a web door.
type member struct {
	t       *testing.T
	grid    *grid.Grid
	door    *web.Server
	metrics *web.Metrics
	url     string
}

func newMember(t *testing.T) *member {
	t.Helper()
	g, err := grid.Open(t.Context(), grid.Config{Name: "m1", Partitions: 4, Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	m := &member{t: t, grid: g, metrics: web.NewMetrics()}
	limits := web.Limits{Sockets: web.SocketLimits{CursorEvery: time.Nanosecond}}
	if m.door, err = web.New(web.Config{Grid: g, Self: "m1", Metrics: m.metrics, Logger: slog.New(slog.DiscardHandler), Limits: limits}); err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(m.door)
	m.url = s.URL
	t.Cleanup(func() {
		if err := m.door.Close(); err != nil {
			t.Error(err)
		}
		s.Close()
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

// do sends a request through the door.
func (m *member) do(method, path, body string) {
	m.t.Helper()
	r, err := http.NewRequestWithContext(m.t.Context(), method, m.url+path, strings.NewReader(body))
	if err != nil {
		m.t.Fatal(err)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		m.t.Fatal(err)
	}
	// The answer ends when all of it has been counted.
	text, err := io.ReadAll(answer.Body)
	if err == nil {
		err = answer.Body.Close()
	}
	if err != nil || answer.StatusCode >= http.StatusBadRequest {
		m.t.Fatalf("%s %s: %v, status %d: %s", method, path, err, answer.StatusCode, text)
	}
}

// metrics lists what a member publishes that has been used in every way that is
// counted.
func metrics(t *testing.T) []string {
	m := newMember(t)
	m.do(http.MethodPut, "/v1/spaces/default/entries/a", `{"n":1}`)
	s := m.dial()
	s.say(`{"t":"hello"}`, "welcome")
	s.say(`{"t":"watch","id":1,"space":"default","from":"`+foreignCursor(t)+`","credit":9}`, "reset")
	m.do(http.MethodGet, "/v1/changes?wait=0s&limit=1", "")
	found := map[string]bool{}
	families, err := m.metrics.Registry().Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if !strings.HasPrefix(f.GetName(), "spacegrid_") {
			continue
		}
		for _, x := range f.GetMetric() {
			item := f.GetName() + " " + strings.ToLower(f.GetType().String())
			for _, l := range x.GetLabel() {
				item += " " + l.GetName()
			}
			found[item] = true
		}
	}
	return slices.Collect(maps.Keys(found))
}

// foreignCursor returns a cursor of another grid.
func foreignCursor(t *testing.T) string {
	t.Helper()
	g, err := grid.Open(t.Context(), grid.Config{Partitions: 4, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	}()
	w, err := g.Watch(t.Context(), grid.DefaultSpace, grid.WatchOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for e, err := range w.Events(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if e.Kind == grid.SnapshotEnd {
			break
		}
	}
	return string(w.Cursor())
}

// frames lists the messages of grid.v1: those of the server as they come in a
// conversation, those of a client as the server has answered them.
func frames(t *testing.T) []string {
	m := newMember(t)
	m.do(http.MethodPost, "/v1/spaces", `{"name":"seats","shape":"fields"}`)
	put := func(key string, n int) {
		m.do(http.MethodPut, "/v1/spaces/seats/entries/"+key, fmt.Sprintf(`{"n":%d}`, n))
	}
	put("a", 1)
	s := m.dial()
	s.say(`{"t":"hello","client":"x"}`, "welcome")
	s.say(`{"t":"watch","id":1,"space":"seats","template":{"n":1},"where":"n = ?","args":[1],"before":true,"claims":true,"from":"snapshot","credit":10000,"batch_ms":1}`, "snapshot_end")
	for _, n := range []int{1, 1, 2, 1} { // comes in, is updated, goes out, comes back
		put("b", n)
	}
	claim, err := m.grid.Claim(t.Context(), "seats", "b", grid.ClaimOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if err := m.grid.Nack(t.Context(), "seats", []byte("b"), claim.Token, grid.NackOptions{}); err != nil {
		t.Fatal(err)
	}
	m.do(http.MethodDelete, "/v1/spaces/seats/entries/b", "")
	put("{t}a", 1)
	put("{t}b", 1)
	m.do(http.MethodPost, "/v1/spaces/seats/take", `{"template":{"n":1},"limit":9}`)
	// A cursor comes with events or by itself, as they happen to be sent.
	for !s.heard["server events cursor"] || !s.heard["server mark"] || !s.heard["server events events more"] {
		put("c", 1)
		s.await("events")
	}
	s.say(`{"t":"credit","id":1,"n":5}`, "")
	s.say(`{"t":"ack","id":1,"cursor":"x"}`, "")
	s.say(`{"t":"ping"}`, "pong")
	s.say(`{"t":"unwatch","id":1}`, "")
	s.say(`{"t":"watch","id":2,"space":"default","from":"`+foreignCursor(t)+`","credit":9}`, "reset")
	s.say(`{"t":"watch","id":3,"space":"none"}`, "error")
	done := make(chan error, 1)
	go func() { done <- m.door.Drain(t.Context()) }()
	s.await("bye")
	if err := s.ws.Close(); err != nil {
		t.Error(err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
	return slices.Collect(maps.Keys(s.heard))
}

// socket is a client that notes what it hears.
type socket struct {
	t     *testing.T
	ws    *websocket.Conn
	heard map[string]bool
}

func (m *member) dial() *socket {
	m.t.Helper()
	dialer := websocket.Dialer{Subprotocols: []string{"grid.v1"}}
	ws, answer, err := dialer.DialContext(m.t.Context(), strings.Replace(m.url, "http", "ws", 1)+"/v1/ws", nil)
	if err != nil {
		m.t.Fatal(err)
	}
	_ = answer.Body.Close()
	m.t.Cleanup(func() { _ = ws.Close() })
	if err := ws.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		m.t.Fatal(err)
	}
	return &socket{m.t, ws, map[string]bool{}}
}

// say sends a message and waits for an answer of a kind, if there is one.
func (s *socket) say(message, kind string) {
	s.t.Helper()
	if err := s.ws.WriteMessage(websocket.TextMessage, []byte(message)); err != nil {
		s.t.Fatal(err)
	}
	if kind != "" {
		s.await(kind)
	}
	s.note("client", []byte(message))
}

// await reads up to a message of a kind.
func (s *socket) await(kind string) {
	s.t.Helper()
	for {
		_, b, err := s.ws.ReadMessage()
		if err != nil {
			s.t.Fatalf("waiting for %s: %v", kind, err)
		}
		if s.note("server", b) == kind {
			return
		}
	}
}

// note takes the members of a message down and returns its kind.
func (s *socket) note(side string, text []byte) string {
	s.t.Helper()
	var message map[string]any
	if err := json.Unmarshal(text, &message); err != nil {
		s.t.Fatalf("%v in %s", err, text)
	}
	kind, _ := message["t"].(string)
	s.members(side+" "+kind, message)
	return kind
}

func (s *socket) members(at string, object map[string]any) {
	s.heard[at] = true
	for name, v := range object {
		here := at + " " + name
		s.heard[here] = true
		if name == "op" {
			s.heard[fmt.Sprint(here, ": ", v)] = true
		}
		if slices.Contains([]string{"value", "before", "template"}, name) {
			continue // what is in an entry
		}
		if inner, ok := v.(map[string]any); ok {
			s.members(here, inner)
		}
		if list, ok := v.([]any); ok {
			for _, x := range list {
				if inner, ok := x.(map[string]any); ok {
					s.members(here, inner)
				}
			}
		}
	}
}
