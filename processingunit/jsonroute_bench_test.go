package processingunit_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/processingunit/internal/jsonroute"
)

type hold struct {
	Show  string    `grid:"show,routing"`
	Buyer string    `grid:"buyer"`
	Seats int       `grid:"seats"`
	Until time.Time `grid:"until"`
}

// echoCaller answers at once, so that only the route is measured.
type echoCaller struct{}

func (echoCaller) Call(_ context.Context, h hold) (hold, error)               { return h, nil }
func (echoCaller) CallOnce(_ context.Context, _ string, h hold) (hold, error) { return h, nil }

// BenchmarkRoute measures what a route adds to a call with a wildcard, a login and a key.
func BenchmarkRoute(b *testing.B) {
	rt, err := jsonroute.New(jsonroute.Config{Pattern: "POST /{show}", Method: true, Strict: true}, echoCaller{}, func(_ *http.Request, h *hold) (string, error) {
		h.Buyer = "ann"
		return h.Buyer, nil
	})
	if err != nil {
		b.Fatal(err)
	}
	const text = `{"seats":2,"until":"2027-03-01T09:00:00.000Z"}`
	body, w := strings.NewReader(text), httptest.NewRecorder()
	r := httptest.NewRequestWithContext(b.Context(), http.MethodPost, "/gala", body)
	r.Body, w.Body = io.NopCloser(body), nil
	r.SetPathValue("show", "gala")
	r.Header.Set("Idempotency-Key", "1")
	b.ReportAllocs()
	for b.Loop() {
		body.Reset(text)
		rt.ServeHTTP(w, r)
	}
	if w.Code != http.StatusOK {
		b.Fatal(w.Code)
	}
}
