package live

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/gateway/console/js"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
)

const (
	// loginTimeout bounds the application's login.
	loginTimeout = 5 * time.Second
	// maxLogin is how long a page stays connected with one login. Connections end in the last fifth of it, so that
	// those that were opened together do not return together.
	maxLogin = 15 * time.Minute
	// byeTimeout is how long Close waits for pages to close their connections.
	byeTimeout = 2 * closeWait
	// logEvery is the least time between two errors in the log.
	logEvery = 10 * time.Second
)

var moduleTag = sync.OnceValue(func() string { return fmt.Sprintf(`"%.12x"`, sha256.Sum256([]byte(js.Module()))) })

// Selection is what one page gets.
type Selection struct {
	Where   grid.Condition
	Encoded []byte // of Where
	Fields  []string
	Until   time.Time // when the page must log in again; zero for the default
}

// RouteConfig describes a [Route]. Only Origins is optional.
type RouteConfig struct {
	Grid        *grid.Grid
	Space       string
	Origins     []string // whose pages may connect, besides those of the same host
	Connections int
	// Login decides on a request. A *grid.HandlerError refuses it for good.
	Login  func(*http.Request) (Selection, error)
	Logger *slog.Logger
}

// Route is the http.Handler for the pages that follow one space. Below whatever path it is mounted at, it serves
// spacegrid.js and the WebSocket v1/ws.
type Route struct {
	config RouteConfig
	server *Server
	logged atomic.Pointer[time.Time]
}

// NewRoute returns a route without connections. Call [Route.Close] after use.
func NewRoute(config RouteConfig) *Route {
	rt := &Route{config: config}
	rt.server = NewServer(Config{
		Grid: config.Grid, Limits: SocketLimits{Connections: config.Connections, Subscriptions: 1},
		Decode: decodeFromPage, Explain: rt.explain, CountReset: func(string) {}, CountRefusal: func() {},
	})
	return rt
}

func (rt *Route) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch path := "/" + r.URL.Path; { // http.StripPrefix may have taken the slash
	case strings.HasSuffix(path, "/spacegrid.js"):
		h := w.Header()
		h.Set("Content-Type", "text/javascript; charset=utf-8")
		h.Set("Cache-Control", "no-cache") // a reload after an update gets the new module
		h.Set("ETag", moduleTag())
		h.Set("Access-Control-Allow-Origin", "*") // it holds nothing of the application
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(js.Module()))
	case !strings.HasSuffix(path, "/v1/ws"):
		http.NotFound(w, r)
	case !AllowsOrigin(r, rt.config.Origins):
		http.Error(w, "a page of another origin may not subscribe, unless the application lists it", http.StatusForbidden)
	case CheckProtocol(w, r) != nil:
		http.Error(w, ErrProtocol.Error(), http.StatusUpgradeRequired)
	default:
		switch err := rt.subscribe(w, r); {
		case errors.Is(err, ErrHandshake):
			http.Error(w, err.Error(), http.StatusBadRequest)
		case err != nil:
			w.Header().Set("Retry-After", "1")
			http.Error(w, "this instance cannot take the subscription now: try again", http.StatusServiceUnavailable)
		}
	}
}

// subscribe logs a page in and takes over its connection. A refusal is a close frame, because a browser hides the
// status of a failed handshake from the page, which could not tell it from an outage.
func (rt *Route) subscribe(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), loginTimeout)
	defer cancel()
	selection, err := rt.config.Login(r.WithContext(ctx))
	refusal, now := refusalOf(err), time.Now()
	if err != nil && refusal == "" {
		if r.Context().Err() == nil {
			rt.log("the login of a live page has failed, and the page will try again", err)
		}
		return err
	}
	if err == nil && !selection.Until.IsZero() && !selection.Until.After(now) {
		refusal = "expired"
	}
	if latest := now.Add(maxLogin - rand.N(maxLogin/5)); selection.Until.IsZero() || selection.Until.After(latest) {
		selection.Until = latest
	}
	cluster := engine.Router(rt.config.Grid).State().Cluster
	if cluster.IsZero() {
		return grid.ErrUnavailable
	}
	return rt.server.upgrade(w, r, func(c *socket) {
		if c.page = newPage(cluster[:], rt.config.Space, &selection); refusal != "" {
			c.finish(closeErrorf(closeLogin, "%s", refusal)) // no message is handled from here on
		}
	})
}

// refusalOf returns what a page is told if its login is refused for good, and else "". A method that the login has
// called also reports its timeouts and panics as refusals.
func refusalOf(err error) string {
	refused, ok := errors.AsType[*grid.HandlerError](err)
	if !ok || refused.Code == "timeout" || refused.Code == "panic" {
		return ""
	}
	if refused.Code == "" || errcode.NeedsLevel(refused.Code) {
		return "refused"
	}
	return refused.Code
}

// explain is Config.Explain for pages. The grid's own texts name members, users and filters, so they go only to
// the log.
func (rt *Route) explain(err error) Failure {
	switch {
	case errors.Is(err, ErrTooManySubscriptions):
		return Failure{Code: "E3001", Name: "TOO_MANY_SUBSCRIPTIONS", Message: "A connection to this route has one watch.", Hint: "Open another connection."}
	case errors.Is(err, ErrNoSubscription):
		return Failure{Code: "E3002", Name: "NO_SUBSCRIPTION", Message: "The connection has no subscription of this id."}
	case errors.Is(err, grid.ErrNoSpace):
		return Failure{Code: "E2004", Name: "SPACE_NOT_FOUND", Message: "This route has no such space.", Hint: "Name the space that the route was made for."}
	case errors.Is(err, grid.ErrDenied), errors.Is(err, grid.ErrInvalid):
		rt.log("the watch of a live page is refused by the grid", err)
		return Failure{Code: "E4004", Name: "INTERNAL", Message: "The application cannot watch the space.", Hint: "Its log says why."}
	}
	rt.log("the watch of a live page has failed, and the page will try again", err)
	return Failure{Code: "E4001", Name: "UNAVAILABLE", Message: "The watch cannot go on here.", Hint: "Resume it after a pause.", Retryable: true}
}

// log writes an error, unless there has just been one.
func (rt *Route) log(message string, err error) {
	now, last := time.Now(), rt.logged.Load()
	if (last == nil || now.Sub(*last) >= logEvery) && rt.logged.CompareAndSwap(last, &now) {
		rt.config.Logger.Warn(message, "space", rt.config.Space, "error", err)
	}
}

// Close tells the pages to reconnect, and closes their connections. It waits for them until ctx ends, for at most
// two seconds. It is safe to call twice.
func (rt *Route) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, byeTimeout)
	defer cancel()
	rt.server.Bye([]string{})
	_ = rt.server.Wait(ctx) // the others are closed without waiting
	rt.server.Close()
}
