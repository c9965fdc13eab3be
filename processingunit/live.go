package processingunit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/live"
)

var errNoFields = errors.New("processingunit: the selection names no fields: list those that the page may see")

// Selection is what one visitor of a [Live] route may see.
type Selection struct {
	// Where selects the entries, as in a query. The zero value selects all.
	Where grid.Condition
	// Fields are the stored names of the top-level fields that are sent, at least one. The key of an entry is
	// always sent. A change of other fields alone is not reported.
	Fields []string
	// Until is when the visitor's login ends. The page then reconnects, and is checked again. The default, and the
	// maximum, is 15 minutes from now.
	Until time.Time
}

// Live returns a handler that lets browsers follow a space of the unit with spacegrid.js, which it also serves. Mount
// it with [Unit.HTTP] under a pattern that ends in a slash:
//
//	u.HTTP("GET /live/", processingunit.Live(u, orders, login))
//
// login is called for each connection, with its request and 5 seconds of time. It authenticates the visitor and
// returns what they may see. A [Refusal] ends the page's watch, and its code goes to the page. Any other error is
// logged, and the page tries again. A page cannot write or filter, and needs no login to the grid. It resumes on any
// instance of the unit, without gaps or duplicates.
//
// Pages must come from the host of the request, or from one of origins, such as "https://shop.example". Each
// connection counts against Config.Streams. Live panics if an origin is malformed, or unless [Space] has declared the
// space. Deployment fails if the space may hold entries without fields.
func Live[T any](u *Unit, s *grid.Space[T], login func(*http.Request) (Selection, error), origins ...string) http.Handler {
	return u.live(u.spaceName(s), origins, func(r *http.Request) (live.Selection, error) {
		chosen, err := login(r)
		if err != nil {
			return live.Selection{}, err
		}
		if len(chosen.Fields) == 0 {
			return live.Selection{}, errNoFields
		}
		where, encoded, err := s.Resolve(chosen.Where, chosen.Fields...)
		return live.Selection{Where: where, Encoded: encoded, Fields: chosen.Fields, Until: chosen.Until}, err
	})
}

// live returns the handler of a route that exists while the unit is deployed.
func (u *Unit) live(name string, origins []string, login func(*http.Request) (live.Selection, error)) http.Handler {
	for _, origin := range origins {
		if err := http.NewCrossOriginProtection().AddTrustedOrigin(origin); err != nil {
			panic(fmt.Sprintf("processingunit: a live route of unit %q: %v (write it as https://host)", u.name, err))
		}
	}
	config := live.RouteConfig{Space: name, Origins: slices.Clone(origins), Connections: cmp.Or(u.config.Streams, defaultStreams), Login: login}
	var route atomic.Pointer[live.Route]
	u.OnReady(func(ctx context.Context) error {
		g := u.Grid()
		def, err := g.Describe(ctx, name)
		if err != nil {
			return err
		}
		if def.Shape != space.ShapeFields {
			return fmt.Errorf("space %q may hold entries without fields, so a live route cannot filter it: use a space of the shape fields", name)
		}
		config.Grid, config.Logger = g, cmp.Or(u.config.Logger, engine.Host(g).Logger(), slog.New(slog.DiscardHandler)).With("unit", u.name)
		route.Store(live.NewRoute(config))
		return nil
	})
	u.OnStop(func(ctx context.Context) { route.Load().Close(ctx) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rt := route.Load(); rt != nil {
			rt.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Retry-After", "1")
		http.Error(w, "the unit is not deployed yet", http.StatusServiceUnavailable)
	})
}
