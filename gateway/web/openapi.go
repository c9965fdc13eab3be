package web

import (
	"context"
	_ "embed" // the OpenAPI document
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/catalog"
)

// handlersTimeout limits the wait for the handlers of units. After it, the document has only the routes.
const handlersTimeout = 2 * time.Second

// openapiDocument describes every route of this package.
//
//go:embed openapi.json
var openapiDocument []byte

// openapi serves the document with the handlers that the user may call. It needs no login and no quorum, so whatever
// keeps it from listing all handlers is a note in the document instead of an error.
func (s *Server) openapi(w http.ResponseWriter, r *http.Request) error {
	w.Header().Set("Cache-Control", "no-store")
	units, incomplete := s.callableHandlers(r)
	if len(units) == 0 && incomplete == "" {
		return writeBody(w, http.StatusOK, typeJSON, openapiDocument)
	}
	document, err := withHandlers(units, incomplete)
	if err != nil {
		return fmt.Errorf("add the handlers to the OpenAPI document: %w", err)
	}
	return writeJSON(w, http.StatusOK, document)
}

// callableHandlers returns the handlers for the user of a request, and why some may be missing.
func (s *Server) callableHandlers(r *http.Request) (_ catalog.Catalog, incomplete string) {
	ctx, cancel := context.WithTimeout(r.Context(), handlersTimeout)
	defer cancel()
	if gate := engine.Gate(s.grid); gate != nil {
		user, secret := credentialsOf(r)
		if secret == "" {
			return nil, "The handlers of units are listed only for a user who has logged in."
		}
		who, err := gate.Login(ctx, user, secret, access.Origin{Door: portName, Addr: r.RemoteAddr})
		if err != nil {
			return nil, "The handlers of units are not listed: " + detail(err)
		}
		ctx = access.With(ctx, who)
	}
	all, err := engine.Host(s.grid).Dispatcher().Handlers(ctx)
	switch {
	case err != nil:
		return nil, "The handlers of units are not listed: " + detail(err)
	case len(all.Missing) > 0:
		return all.Units, "These instances are away or run an older release, so handlers that only they have are not listed: " + strings.Join(all.Missing, ", ")
	}
	return all.Units, ""
}

// jsonObject is an object whose members stay as they are, unless they are replaced.
type jsonObject map[string]json.RawMessage

func withHandlers(units catalog.Catalog, incomplete string) (jsonObject, error) {
	var document jsonObject
	var parts struct {
		Paths      jsonObject            `json:"paths"`
		Components map[string]jsonObject `json:"components"`
	}
	for _, into := range []any{&document, &parts} {
		if err := json.Unmarshal(openapiDocument, into); err != nil {
			return nil, err
		}
	}
	operations := units.Operations(slices.Collect(maps.Keys(parts.Components["schemas"])))
	if err := addMembers(parts.Paths, operations.Paths); err != nil {
		return nil, err
	}
	if err := addMembers(parts.Components["schemas"], operations.Schemas); err != nil {
		return nil, err
	}
	replaced := map[string]any{"paths": parts.Paths, "components": parts.Components}
	if incomplete != "" {
		replaced["x-spacegrid-incomplete"] = incomplete
	}
	return document, addMembers(document, replaced)
}

func addMembers[T any](to jsonObject, members map[string]T) (err error) {
	for name, member := range members {
		if to[name], err = json.Marshal(member); err != nil {
			return err
		}
	}
	return nil
}
