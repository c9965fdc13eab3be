package integration_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

var visit = processingunit.Service[string, bool]{Unit: "shop", Name: "visit"}

func addVisits(u *processingunit.Unit) {
	visits := processingunit.Eventual[item](u, "visits")
	visit.Handle(u, func(ctx context.Context, name string) (bool, error) { return true, visits.Write(ctx, item{Name: name}) })
	u.HTTP("/visits", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			mustGet(0, visits.Change(r.Context(), "all", grid.Add("n", 1), grid.OrCreate()))
		}
	}))
}

// fetch sends a request with headers, given as names and values. A response that is aborted has the code -1.
func fetch(h http.Handler, method, target, body string, header ...string) (w *httptest.ResponseRecorder) {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, target, strings.NewReader(body))
	for i := 0; i < len(header); i += 2 {
		r.Header.Add(header[i], header[i+1])
	}
	defer func() {
		if recover() == http.ErrAbortHandler {
			w.Code = -1
		}
	}()
	h.ServeHTTP(w, r)
	return w
}

// routes returns a shop with routes, and its units by the name of their instance.
func routes(config processingunit.Config) (*shop, map[string]*processingunit.Unit) {
	s, units := &shop{config: config}, map[string]*processingunit.Unit{}
	s.extend = func(name string, u *processingunit.Unit) {
		units[name] = u
		u.HTTP("/do/{what}", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			s.begin(name)
			w.Header().Set("Instance", name)
			switch r.PathValue("what") {
			case "panic":
				panic("boom")
			case "large":
				io.WriteString(w, strings.Repeat("0123456789", 300_000))
			case "half":
				io.WriteString(w, "half")
				w.(http.Flusher).Flush()
				panic("boom")
			case "slow":
				select {
				case <-time.After(time.Second):
				case <-r.Context().Done():
				}
			default:
				w.Header()["Set-Cookie"] = []string{"a=1", "b=2"}
				w.WriteHeader(http.StatusTeapot)
				fmt.Fprint(w, r.Method, " ", r.Host, " ", r.RequestURI, " ", r.PathValue("what"), " ", r.RemoteAddr, " ", r.Header["Tag"], " ",
					len(mustGet(io.ReadAll(r.Body))), " ", processingunit.RequestID(r.Context()))
			}
		}))
	}
	return s, units
}

// TestARouteAnswersAlikeOnEveryInstance: on the member, on its worker and on the worker of another member.
func TestARouteAnswersAlikeOnEveryInstance(t *testing.T) {
	gridtest.Run(t, 2, func(t *testing.T, c *gridtest.Cluster) {
		s, units := routes(processingunit.Config{Runs: 1})
		s.onMembers(t, c, 0, 1)
		check := func(entry, on string) {
			t.Helper()
			u := units[entry]
			w := fetch(u, "PUT", "/do/a%2Fb?q=%20", "hello", "Tag", "x", "Tag", "y", "Idempotency-Key", "k")
			expect(t, "echo", fmt.Sprint(w.Code, w.Header()["Instance"], w.Header()["Set-Cookie"], w.Body),
				"418 ["+on+"] [a=1 b=2] PUT example.com /do/a%2Fb?q=%20 a/b 192.0.2.1:1234 [x y] 5 http:k")
			if w = fetch(u, "GET", "/do/large", ""); w.Body.String() != strings.Repeat("0123456789", 300_000) || w.Header().Get("Instance") != on {
				t.Errorf("a large response from %s has %d bytes", on, w.Body.Len())
			}
			expect(t, "a panic", fetch(u, "GET", "/do/panic", "").Code, "500")
			expect(t, "a panic after a part", fetch(u, "GET", "/do/half", "").Code, "-1")
			expect(t, "another path", fetch(u, "GET", "/other", "").Code, "404")
		}
		check("m1", "m1")
		near, far := "m1", "m2"
		if instance(t, s.worker(t, c, "w"), "w").Member != near {
			near, far = far, near
		}
		check(near, "w")
		check("w", "w")
		for _, w := range []*httptest.ResponseRecorder{
			fetch(units[near], "POST", "/do/echo", strings.Repeat("x", 1<<20+1)),
			fetch(units[near], "GET", "/do/echo", "", "Upgrade", "websocket"),
			fetch(units[near], "GET", "/do/echo", "", "Accept", "text/event-stream"),
		} {
			expect(t, "a request that cannot be forwarded runs on", w.Header().Get("Instance"), near)
		}
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { fetch(units[far], "GET", "/do/slow", "") })
		time.Sleep(time.Millisecond)
		check(far, "w")
		if _, err := c.Member(0).Call(t.Context(), "shop", "/do/{what}", nil, nil); err == nil {
			t.Error("a route can be called as a service")
		}
	})
}

// TestRoutesUnderOverloadAndFailure: beyond the queue a request gets 503 with Retry-After. If its worker dies, a
// GET is retried and a POST gets 502.
func TestRoutesUnderOverloadAndFailure(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		s, units := routes(processingunit.Config{Runs: 1, Waiting: 1})
		s.onMembers(t, c, 0)
		slow := func(method string) func() (string, error) {
			return func() (string, error) {
				w := fetch(units["m1"], method, "/do/slow", "")
				return fmt.Sprint(w.Code, w.Header()["Retry-After"]), nil
			}
		}
		expect(t, "five requests", callers(5, slow("GET")), "map[200 []:2 503 [1]:3]")
		for method, want := range map[string]string{"GET": "map[200 []:1] [w m1]", "POST": "map[502 []:1] [w]"} {
			w := s.worker(t, c, "w")
			s.runs()
			time.AfterFunc(500*time.Millisecond, func() { kill(w) })
			expect(t, method, fmt.Sprint(callers(1, slow(method)), s.runs()), want)
		}
	})
}
