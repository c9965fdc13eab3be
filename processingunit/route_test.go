package processingunit_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
	"github.com/spacegrid/spacegrid/processingunit/internal/jsonroute"
)

// secretText is in every error that a visitor must not see.
const secretText = "hunter2"

// gift is the request and the response of the routes under test. Do selects how their functions end.
type gift struct {
	Fund   string          `grid:"fund,key"`
	Donor  string          `grid:"donor"`
	Do     string          `grid:"do,omitempty"`
	Tags   []string        `grid:"tags,omitempty"`
	Amount decimal.Decimal `grid:"amount,number,omitempty"`
	Number int             `grid:"number,omitempty"`
}

type fundName struct {
	Fund string `grid:"fund,key"`
	Name string `grid:"name,unique"`
}

var (
	giveGift = processingunit.Method[gift, gift]{Unit: "charity", Name: "give"}
	showGift = processingunit.Service[gift, gift]{Unit: "charity", Name: "show"}

	giftErrors = map[string]error{
		"refuse":  fmt.Errorf("%w: come back tomorrow", processingunit.Refusal("closed")),
		"uncoded": processingunit.Refuse(secretText),
		"fail":    errors.New(secretText),
		"miss":    fmt.Errorf("%s: %w", secretText, grid.ErrNotFound),
		"exist":   fmt.Errorf("%s: %w", secretText, grid.ErrExists),
		"load":    fmt.Errorf("%s: %w", secretText, grid.ErrOverloaded),
	}
)

func (g gift) outcome() error {
	switch g.Do {
	case "panic":
		panic(secretText)
	case "hang":
		time.Sleep(6 * time.Second)
	}
	return giftErrors[g.Do]
}

// donorLogin takes the user from a header. Some names stand for errors.
func donorLogin(r *http.Request, g *gift) (string, error) {
	g.Donor = r.Header.Get("User")
	return g.Donor, gift{Do: g.Donor}.outcome()
}

func charity(c processingunit.Config, origins ...string) *processingunit.Unit {
	c.RefuseUnknownFields = true
	u := processingunit.NewWith("charity", c)
	funds, names := processingunit.Space[counter](u, "funds"), processingunit.Space[fundName](u, "names")
	giveGift.Handle(u, func(_ context.Context, tx *grid.Tx, g gift) (gift, error) {
		if g.Do == "name" {
			return g, names.In(tx).Write(fundName{g.Fund, secretText})
		}
		fund, err := funds.In(tx).Change(g.Fund, grid.OrCreate(), grid.Add("n", 1))
		g.Number = fund.N
		return g, errors.Join(err, g.outcome())
	})
	showGift.Handle(u, func(_ context.Context, g gift) (gift, error) { return g, g.outcome() })
	u.AllowOrigins(origins...)
	giveGift.Route(u, "POST /gifts", donorLogin)
	giveGift.Route(u, "POST /funds/{fund}", nil)
	giveGift.Route(u, "PUT /funds/{donor}", func(r *http.Request, _ *gift) (string, error) { return r.Header.Get("User"), nil })
	showGift.Route(u, "GET /funds/{fund}", donorLogin)
	return u
}

func deployCharity(c *gridtest.Cluster, config processingunit.Config, origins ...string) (u *processingunit.Unit) {
	c.Deploy(func() *processingunit.Unit {
		u = charity(config, origins...)
		return u
	})
	return u
}

// callRoute sends a request such as "POST /gifts {}", with pairs of header names and values.
func callRoute(ctx context.Context, h http.Handler, request string, header ...string) *httptest.ResponseRecorder {
	parts := append(strings.SplitN(request, " ", 3), "")
	r := httptest.NewRequestWithContext(ctx, parts[0], parts[1], strings.NewReader(parts[2]))
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// wantAnswer compares a response with "STATUS BODY", or for an error with "STATUS REFUSAL EFFECT [FIELD or CONSTRAINT]".
func wantAnswer(t *testing.T, w *httptest.ResponseRecorder, want string) {
	t.Helper()
	got := fmt.Sprint(w.Code, " ", w.Body)
	if w.Code != http.StatusOK {
		var p map[string]string
		if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil || p["error"] == "" {
			t.Errorf("%s: %v", got, err)
		}
		got = fmt.Sprintf("%d %s %s %s", w.Code, p["refusal"], p["effect"], p["field"]+p["constraint"])
	}
	if strings.TrimSpace(got) != want || strings.Contains(w.Body.String(), secretText) {
		t.Errorf("%s, with the body %s; want %s", got, w.Body, want)
	}
	if retry := w.Header().Get("Retry-After") != ""; retry != (w.Code == http.StatusServiceUnavailable) || w.Header().Get("Content-Type") != "application/json" {
		t.Errorf("%s has the header %v", want, w.Header())
	}
}

// Each kind of request and of error has its status, code and effect. No error shows a text that is not a refusal's.
func TestTypedRouteAnswers(t *testing.T) {
	log := new(warningLog)
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		u := deployCharity(c, processingunit.Config{})
		for _, row := range [][]string{
			{`POST /gifts {"fund":"a","donor":"bob","amount":"1.5"}`, `200 {"fund":"a","donor":"ann","amount":1.5,"number":1}`, "User", "ann"},
			{`POST /funds/b {"fund":"a"}`, `200 {"fund":"b","donor":"","number":1}`},
			{`POST /funds/b`, `200 {"fund":"b","donor":"","number":2}`},
			{`GET /funds/a%2Fb?tags=x&tags=y&number=7&donor=bob`, `200 {"fund":"a/b","tags":["x","y"],"donor":"ann","number":7}`, "User", "ann"},

			{`POST /gifts {"fund":`, "400 malformed none"},
			{`POST /gifts {"fund":"a","number":"many"}`, "400 malformed none number"},
			{`POST /gifts {"fund":"a","nomber":1}`, "400 malformed none"},
			{`POST /gifts {"fund":"a","amount":0.12345678901234567890}`, "400 malformed none"},
			{`POST /gifts {}`, "400 malformed none fund"},
			{`POST /funds/` + strings.Repeat("f", 1025), "400 malformed none fund"},
			{`POST /funds/%ff`, "400 malformed none fund"},
			{`GET /funds/a?number=1&number=2`, "400 malformed none number"},
			{`GET /funds/a?nomber=1`, "400 malformed none"},
			{`POST /funds/a`, "400 malformed none", "Idempotency-Key", strings.Repeat("k", 1025)},
			{`POST /gifts fund=a`, "415 not-json none", "Content-Type", "application/x-www-form-urlencoded"},
			{`POST /funds/b {}` + strings.Repeat(" ", jsonroute.MaxRequestBytes-2), `200 {"fund":"b","donor":"","number":3}`},
			{`POST /funds/b {}` + strings.Repeat(" ", jsonroute.MaxRequestBytes-1), "413 too-large none"},
			{`GET /funds/a?do=` + strings.Repeat("x", jsonroute.MaxRequestBytes), "414 too-large none"},
			{`POST /funds/a`, "403 cross-origin none", "Sec-Fetch-Site", "cross-site"},
			{`POST /funds/a`, "403 cross-origin none", "Origin", "https://other.example"},

			{`POST /gifts {"fund":"a"}`, "401 closed none", "User", "refuse"},
			{`POST /gifts {"fund":"a"}`, "401 unauthorized none", "User", "uncoded"},
			{`POST /gifts {"fund":"a"}`, "503 unavailable none", "User", "load"},
			{`POST /gifts {"fund":"a"}`, "500 internal none", "User", "fail"},
			{`POST /gifts {"fund":"a"}`, "500 internal unknown", "User", "panic"},

			{`POST /funds/a {"do":"refuse"}`, "422 closed none"},
			{`POST /funds/a {"do":"miss"}`, "404 not-found none"},
			{`POST /funds/a {"do":"exist"}`, "409 exists none"},
			{`POST /funds/a {"do":"name"}`, `200 {"do":"name","fund":"a","donor":""}`},
			{`POST /funds/b {"do":"name"}`, "409 duplicate none names_name_key"},
			{`POST /funds/a {"do":"load"}`, "503 unavailable none"},
			{`POST /funds/a {"do":"hang"}`, "503 unavailable none"},
			{`POST /funds/a {"do":"fail"}`, "500 internal none"},
			{`POST /funds/a {"do":"uncoded"}`, "422 refused none"},
			{`POST /funds/a {"do":"panic"}`, "500 internal none"},

			{`GET /funds/a?do=refuse`, "422 closed unknown"},
			{`GET /funds/a?do=miss`, "404 not-found unknown"},
			{`GET /funds/a?do=load`, "503 unavailable unknown"},
			{`GET /funds/a?do=hang`, "504 indeterminate unknown"},
			{`GET /funds/a?do=panic`, "500 internal unknown"},

			{`POST /funds/a`, `200 {"fund":"a","donor":"","number":2}`}, // no error above has changed the fund
		} {
			wantAnswer(t, callRoute(t.Context(), u, row[0], row[2:]...), row[1])
		}
		if w := callRoute(t.Context(), u, `POST /funds/a {"do":"refuse"}`); !strings.Contains(w.Body.String(), `"error":"closed: come back tomorrow"`) {
			t.Errorf("a refusal lacks its text: %s", w.Body)
		}
		if log.count("POST /gifts", "login: "+secretText, "status=500") != 1 || log.count("POST /funds/{fund}", secretText, "status=500", "visitors see") != 1 {
			t.Errorf("the log lacks a cause:\n%s", &log.text)
		}
		time.Sleep(2 * time.Second) // for the abandoned runs
	}, log.option())
}

// endlessBody counts the bytes that are read from it.
type endlessBody struct{ read int }

func (b *endlessBody) Read(p []byte) (int, error) {
	b.read += len(p)
	return len(p), nil
}

// A body of unknown length is read only up to the limit.
func TestTypedRouteStopsReading(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		body, w := new(endlessBody), httptest.NewRecorder()
		deployCharity(c, processingunit.Config{}).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/gifts", io.NopCloser(body)))
		if wantAnswer(t, w, "413 too-large none"); body.read > jsonroute.MaxRequestBytes+1 {
			t.Errorf("%d bytes were read", body.read)
		}
	})
}

// A key repeats an answer only for the same user on the same route, even if the requests are equal.
func TestIdempotencyKeyIsScopedToTheUser(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		u := deployCharity(c, processingunit.Config{})
		const put, random = `PUT /funds/ann {"fund":"a"}`, "6ba7b810-9dad-11d1-80b4"
		nth := func(n int) string { return fmt.Sprintf(`200 {"fund":"a","donor":"ann","number":%d}`, n) }
		for _, row := range []struct{ request, user, key, want string }{
			{put, "ann", "1", nth(1)},
			{put, "ann", `"1"`, nth(1)},
			{put, "bob", "1", nth(2)},
			{put, "an", "n1", nth(3)},
			{`POST /gifts {"fund":"a"}`, "ann", "1", nth(4)},
			{`PUT /funds/ann {"fund":"a","tags":["x"]}`, "ann", "1", "422 id-reused none"},
			{put, "", "1", "400 malformed none"},
			{put, "", random, nth(5)},
			{put, "", random, nth(5)},
			{put, "ann", random, nth(6)},
			{put, "ann", "", nth(7)},
			{put, "ann", "", nth(8)},
		} {
			wantAnswer(t, callRoute(t.Context(), u, row.request, "User", row.user, "Idempotency-Key", row.key), row.want)
		}
	})
}

// A request whose outcome is unknown says so, and takes effect once if it is repeated with its key.
func TestTypedRouteWithAnUnknownOutcome(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var units []*processingunit.Unit
		c.Deploy(func() *processingunit.Unit {
			units = append(units, charity(processingunit.Config{}))
			return units[len(units)-1]
		})
		leader := c.Leader("a")
		give := func(key string) *httptest.ResponseRecorder {
			return callRoute(t.Context(), units[leader], `POST /gifts {"fund":"a"}`, "User", "ann", "Idempotency-Key", key)
		}
		wantAnswer(t, give("1"), `200 {"fund":"a","donor":"ann","number":1}`)
		c.Isolate(leader)
		w := give("2")
		if wantAnswer(t, w, "504 indeterminate unknown"); !strings.Contains(w.Body.String(), "with the same Idempotency-Key") {
			t.Errorf("no advice: %s", w.Body)
		}
		c.Heal()
		c.Ready()
		for range 2 {
			wantAnswer(t, give("2"), `200 {"fund":"a","donor":"ann","number":2}`)
		}
	})
}

// A request that finds the unit's queue full gets JSON too.
func TestTypedRouteOfAFullUnit(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		u := deployCharity(c, processingunit.Config{Runs: 1, Waiting: 1, Timeout: time.Minute})
		var callers sync.WaitGroup
		defer callers.Wait()
		for range 2 {
			callers.Go(func() { callRoute(t.Context(), u, `POST /funds/a {"do":"hang"}`) })
			synctest.Wait()
		}
		wantAnswer(t, callRoute(t.Context(), u, "POST /funds/b"), "503 unavailable none")
	})
}

// A page of an allowed origin passes the preflight, writes, and may read answers and errors. No other page does.
func TestAllowOrigins(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		const allowed = "https://shop.example"
		u := deployCharity(c, processingunit.Config{}, allowed)
		for request, status := range map[string]int{"OPTIONS /funds/a": http.StatusNoContent, "POST /funds/a": http.StatusOK, "POST /gifts": http.StatusBadRequest} {
			from := func(origin string) *httptest.ResponseRecorder {
				return callRoute(t.Context(), u, request, "Origin", origin, "Sec-Fetch-Site", "cross-site", "Access-Control-Request-Headers", "idempotency-key")
			}
			w := from(allowed)
			if h := w.Header(); w.Code != status || h.Get("Access-Control-Allow-Origin") != allowed || (h.Get("Access-Control-Allow-Headers") != "") != (status == http.StatusNoContent) {
				t.Errorf("%s: %d %v", request, w.Code, h)
			}
			w = from("https://other.example")
			if wantAnswer(t, w, "403 cross-origin none"); w.Header().Get("Access-Control-Allow-Origin") != "" {
				t.Errorf("%s from another origin: %v", request, w.Header())
			}
		}
	})
}

// A preflight request passes a waiting room, a page of an allowed origin can read its place, and another takes none.
func TestAllowOriginsBeforeARoom(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		const allowed = "https://shop.example"
		u := charity(processingunit.Config{}, allowed)
		processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{Opens: time.Now().Add(time.Hour)})
		c.Deploy(func() *processingunit.Unit { return u })
		if w := callRoute(t.Context(), u, "OPTIONS /gifts", "Origin", allowed); w.Code != http.StatusNoContent {
			t.Errorf("the preflight: %d %s", w.Code, w.Body)
		}
		if w := callRoute(t.Context(), u, "POST /gifts", "Origin", allowed); w.Code != http.StatusTooManyRequests || w.Header().Get("Access-Control-Allow-Origin") != allowed {
			t.Errorf("the request: %d %v", w.Code, w.Header())
		}
		wantAnswer(t, callRoute(t.Context(), u, "POST /gifts", "Origin", "https://other.example"), "403 cross-origin none")
	})
}

// A response that a worker has made has each header of CORS once, since a browser refuses two.
func TestAllowOriginsOfAForwardedRequest(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		const allowed = "https://shop.example"
		front := func(name string) *processingunit.Unit {
			u := processingunit.New("front")
			u.AllowOrigins(allowed)
			processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{})
			showGift.Route(u, "POST /{fund}", func(_ *http.Request, g *gift) (string, error) {
				g.Donor = name
				return "", nil
			})
			return u
		}
		deployCharity(c, processingunit.Config{})
		onMember, onWorker := front("member"), front("worker")
		must(0, errors.Join(onMember.Deploy(t.Context(), c.Member(0)), onWorker.DeployWorkers(t.Context(), c.Dial())))
		defer onWorker.Drain()
		var w *httptest.ResponseRecorder
		c.Await("the worker answers", func() bool {
			w = callRoute(t.Context(), onMember, "POST /a", "Origin", allowed)
			return strings.Contains(w.Body.String(), "worker")
		})
		if h := w.Header(); len(h["Access-Control-Allow-Origin"]) != 1 || len(h["Content-Type"]) != 1 {
			t.Errorf("the header is %v", h)
		}
	})
}

// With only its WorkerRules, a worker serves the method and the service of another unit. A key means the same there and
// on a member.
func TestTypedRouteOnAWorker(t *testing.T) {
	runSecured(t, 1, func(t *testing.T, c *gridtest.Cluster, login func(user, rules string) *grid.Grid) {
		deployCharity(c, processingunit.Config{})
		front := func() *processingunit.Unit {
			u := processingunit.New("front")
			giveGift.Route(u, "POST /give/{fund}", donorLogin)
			showGift.Route(u, "GET /show/{fund}", donorLogin)
			return u
		}
		onMember, onWorker := front(), front()
		give := func(u *processingunit.Unit) {
			wantAnswer(t, callRoute(t.Context(), u, "POST /give/a", "User", "ann", "Idempotency-Key", "1"), `200 {"fund":"a","donor":"ann","number":1}`)
		}
		must(0, onMember.Deploy(t.Context(), c.Member(0)))
		give(onMember)
		must(0, onWorker.DeployWorkers(t.Context(), login("worker", strings.Join(must(onWorker.WorkerRules()), " "))))
		defer onWorker.Drain()
		give(onWorker)
		wantAnswer(t, callRoute(t.Context(), onWorker, "GET /show/a"), `200 {"fund":"a","donor":""}`)
	})
}

// A route that cannot work panics when it is declared.
func TestTypedRouteDeclarations(t *testing.T) {
	for want, declare := range map[string]func(u *processingunit.Unit){
		"needs a method": func(u *processingunit.Unit) { giveGift.Route(u, "/give", nil) },
		"{fond}":         func(u *processingunit.Unit) { giveGift.Route(u, "POST /give/{fond}", nil) },
		"routed by":      func(u *processingunit.Unit) { processingunit.Method[int, int]{}.Route(u, "POST /give", nil) },
		"https://host":   func(u *processingunit.Unit) { u.AllowOrigins("shop.example") },
		"before Route":   func(u *processingunit.Unit) { u.AllowOrigins("https://shop.example") },
	} {
		t.Run(want, func(t *testing.T) {
			defer func() {
				if r := fmt.Sprint(recover()); !strings.Contains(r, want) {
					t.Errorf("panic: %s", r)
				}
			}()
			declare(charity(processingunit.Config{}))
		})
	}
}
