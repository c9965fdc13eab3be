package telemetry

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// secret is part of every key, value and error text in these tests.
const secret = "secret"

var quiet = slog.New(slog.DiscardHandler)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// setEnvironment replaces all OTEL_* variables with some pairs NAME=VALUE.
func setEnvironment(t testing.TB, pairs ...string) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "OTEL_") {
			t.Setenv(name, "")
		}
	}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
}

// collector receives the spans of this process over OTLP/HTTP.
type collector struct {
	t *testing.T
	// flush stops tracing. Call it before reading the other fields.
	flush    func()
	mu       sync.Mutex
	spans    []*tracepb.Span
	resource []*commonpb.KeyValue
}

func newCollector(t *testing.T, environment ...string) *collector {
	c := &collector{t: t}
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	setEnvironment(t, append(environment, "OTEL_EXPORTER_OTLP_ENDPOINT="+server.URL, "OTEL_EXPORTER_OTLP_TIMEOUT=60000")...)
	c.flush = must(start(t.Context(), Config{Instance: "one", Logger: quiet}, time.Minute))
	t.Cleanup(c.flush)
	return c
}

func (c *collector) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, request := must(io.ReadAll(r.Body)), &tracepb.TracesData{}
	if err := proto.Unmarshal(body, request); err != nil || r.URL.Path != "/v1/traces" {
		c.t.Errorf("request for %s: %v", r.URL.Path, err)
	}
	if bytes.Contains(body, []byte(secret)) {
		c.t.Errorf("a key, a value or an error text is in a span: %v", request)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resource := range request.GetResourceSpans() {
		c.resource = resource.GetResource().GetAttributes()
		for _, scope := range resource.GetScopeSpans() {
			c.spans = append(c.spans, scope.GetSpans()...)
		}
	}
}

// valueOf returns an attribute as text, or "".
func valueOf(attributes []*commonpb.KeyValue, key string) string {
	for _, a := range attributes {
		if a.GetKey() != key {
			continue
		}
		switch v := a.GetValue().GetValue().(type) {
		case *commonpb.AnyValue_IntValue:
			return fmt.Sprint(v.IntValue)
		case *commonpb.AnyValue_BoolValue:
			return fmt.Sprint(v.BoolValue)
		}
		return a.GetValue().GetStringValue()
	}
	return ""
}

// of returns the spans of a trace.
func (c *collector) of(traceID string) []*tracepb.Span {
	return slices.DeleteFunc(slices.Clone(c.spans), func(s *tracepb.Span) bool { return hex.EncodeToString(s.GetTraceId()) != traceID })
}

// tree draws the spans of a trace below the span callerID, with siblings in alphabetical order. It fails
// the test if a span is not in that tree.
func (c *collector) tree(traceID string) string {
	c.t.Helper()
	spans, drawn := c.of(traceID), 0
	var draw func(parent string) string
	draw = func(parent string) string {
		var children []string
		for _, s := range spans {
			if hex.EncodeToString(s.GetParentSpanId()) == parent {
				drawn++
				children = append(children, label(s)+draw(hex.EncodeToString(s.GetSpanId())))
			}
		}
		if slices.Sort(children); len(children) == 0 {
			return ""
		}
		return " {" + strings.Join(children, ", ") + "}"
	}
	tree := strings.TrimPrefix(draw(callerID), " ")
	if drawn != len(spans) {
		c.t.Errorf("only %d spans of %v are in the tree %s", drawn, spans, tree)
	}
	return tree
}

func label(s *tracepb.Span) string {
	words := []string{s.GetName()}
	for _, key := range []string{"spacegrid.instance", "http.response.status_code", "error.type"} {
		if v := valueOf(s.GetAttributes(), key); v != "" {
			words = append(words, v)
		}
	}
	if valueOf(s.GetAttributes(), "spacegrid.aborted") == "true" {
		words = append(words, "aborted")
	}
	if n := len(s.GetEvents()); n > 1 {
		words = append(words, fmt.Sprint(n, " attempts"))
	}
	return strings.Join(words, " ")
}

// expect compares the trees of traces, by their numbers.
func (c *collector) expect(trees map[int]string) {
	c.t.Helper()
	for n, want := range trees {
		if got := c.tree(traceID(n)); got != want {
			c.t.Errorf("trace %d is\n%s, want\n%s", n, got, want)
		}
	}
}
