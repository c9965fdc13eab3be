package processingunit

import (
	"net/http"
	"slices"

	"github.com/spacegrid/spacegrid/internal/service/catalog"
	"github.com/spacegrid/spacegrid/processingunit/internal/jsonroute"
)

// OpenAPI returns a handler that answers with the OpenAPI 3.1 document of the unit's typed routes: see [Method.Route]. The
// document has their requests, responses and errors, also those of a waiting room and the declared [Refusals].
//
// No document is served unless you add the handler as a route. Choose its path, and wrap it in your login to keep it private:
//
//	u.HTTP("GET /openapi.json", u.OpenAPI())
//
// It describes the routes that the unit has at the time of a request, and needs no grid.
func (u *Unit) OpenAPI() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		document, err := u.routeDocument()
		if err != nil {
			http.Error(w, "the OpenAPI document cannot be encoded: "+err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "private, no-cache")
		_, _ = w.Write(document) // a client that has gone needs no answer
	})
}

// routeDocument encodes the document. It is kept once the routes cannot change.
func (u *Unit) routeDocument() (document []byte, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.document != nil {
		return u.mu.document, nil
	}
	var routes []catalog.Route
	for _, rt := range u.instance.routes {
		if typed, ok := rt.handler.(*jsonroute.Route); ok {
			guards := func(r *Room) bool { return len(r.routes) == 0 || slices.Contains(r.routes, rt.pattern) }
			routes = append(routes, typed.Describe(slices.ContainsFunc(u.instance.rooms, guards)))
		}
	}
	if document, err = catalog.RouteDocument(u.name, u.config.Version, routes); u.mu.deploying {
		u.mu.document = document
	}
	return document, err
}
