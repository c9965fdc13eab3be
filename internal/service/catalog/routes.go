package catalog

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/internal/entry/schema"
)

// Route describes a typed route of a unit.
type Route struct {
	Method, Path string // the path as OpenAPI writes it
	Name         string // of its function
	Summary      string
	// Request has all fields. Wildcards names those in the path. The rest is the body, or for GET and HEAD the query.
	Request, Response schema.Schema
	Wildcards         []string
	Strict            bool
	Headers           []Header
	// Errors has the codes of each status. "" stands for any code.
	Errors map[int][]string
	// Declared are the codes that the function declares.
	Declared []string
}

// Header is an optional header of a request.
type Header struct{ Name, Description string }

// openapiMethods are those that a path item can have.
var openapiMethods = []string{"get", "put", "post", "delete", "options", "head", "patch", "trace"}

// routeDocument collects the OpenAPI document of some routes.
type routeDocument struct {
	*Operations
	paths map[string]object
	// refusals has the reference to the schema of each code, and effect that to the member that all of them have.
	refusals map[string]*schema.JSON
	effect   *schema.JSON
}

// RouteDocument returns the OpenAPI document of a unit's routes. Each code of an error has a schema of its own, such as
// SoldOutRefusal, so that generated clients tell errors apart by type. Of routes that differ only in their host, it has the first.
func RouteDocument(unit, version string, routes []Route) ([]byte, error) {
	d := &routeDocument{
		Operations: &Operations{Schemas: map[string]*schema.JSON{}, taken: map[string]bool{}}, paths: map[string]object{}, refusals: map[string]*schema.JSON{},
	}
	d.effect = d.define("Effect", &schema.JSON{Type: "string", Enum: []string{"none", "unknown", "done"}, Description: "What the request has changed."})
	for i := range routes {
		r := &routes[i]
		method := strings.ToLower(r.Method)
		if !slices.Contains(openapiMethods, method) || d.paths[r.Path][method] != nil {
			continue
		}
		if d.paths[r.Path] == nil {
			d.paths[r.Path] = object{}
		}
		d.paths[r.Path][method] = d.operation(r)
	}
	return json.MarshalIndent(object{
		"openapi": "3.1.0", "info": object{"title": unit, "version": cmp.Or(version, "0")},
		"paths": d.paths, "components": object{"schemas": d.Schemas},
	}, "", " ")
}

func (d *routeDocument) operation(r *Route) object {
	name := d.reserve(cmp.Or(pascalCase(r.Name), "Call"))
	responses := object{"200": object{"description": "Done.", "content": content(d.defineAll(name+"Response", &r.Response, false))}}
	for _, status := range slices.Sorted(maps.Keys(r.Errors)) {
		responses[strconv.Itoa(status)] = d.errorResponse(status, r.Errors[status])
	}
	op := object{"operationId": strings.ToLower(name[:1]) + name[1:], "summary": r.Summary, "responses": responses}
	if len(r.Declared) > 0 {
		op["description"] = "It declares the refusals " + strings.Join(r.Declared, ", ") + "."
	}

	inQuery := r.Method == http.MethodGet || r.Method == http.MethodHead
	parameters, body := splitRequest(r, inQuery)
	for _, h := range r.Headers {
		parameters = append(parameters, object{"name": h.Name, "in": "header", "description": h.Description, "schema": &schema.JSON{Type: "string"}})
	}
	if len(parameters) > 0 {
		op["parameters"] = parameters
	}
	if isEmpty := body.Root.Kind == schema.Struct && len(body.Structs[body.Root.Struct].Fields) == 0; !inQuery && !isEmpty {
		op["requestBody"] = object{"required": true, "content": content(d.defineAll(name+"Request", &body, r.Strict))}
	}
	return op
}

// splitRequest returns the fields that are parameters, and the request without them.
func splitRequest(r *Route, inQuery bool) (parameters []object, body schema.Schema) {
	if body = r.Request; body.Root.Kind != schema.Struct {
		return nil, body
	}
	var rest []schema.Field
	for _, f := range body.Structs[body.Root.Struct].Fields {
		t, isText := textType(f.Type)
		switch {
		case slices.Contains(r.Wildcards, f.Name):
			if !isText || t.Kind == schema.List {
				t = schema.Type{Kind: schema.String}
			}
			parameters = append(parameters, object{"name": f.Name, "in": "path", "required": true, "schema": t.JSON(&schema.Refs{})})
		case !inQuery:
			rest = append(rest, f)
		case isText:
			parameters = append(parameters, object{"name": f.Name, "in": "query", "required": f.Required, "schema": t.JSON(&schema.Refs{})})
		}
	}
	body.Structs = slices.Clone(body.Structs)
	body.Structs[body.Root.Struct].Fields = rest
	return parameters, body
}

// textType returns the type of a field in a path or a query, which has neither null nor objects.
func textType(t schema.Type) (_ schema.Type, ok bool) {
	switch t.Nullable = false; t.Kind {
	case schema.Struct, schema.Map:
		return t, false
	case schema.Any:
		t.Kind = schema.String
	case schema.List:
		elem, ok := textType(*t.Elem)
		t.Elem = &elem
		return t, ok && elem.Kind != schema.List
	}
	return t, true
}

func (d *routeDocument) errorResponse(status int, codes []string) object {
	s := &schema.JSON{}
	for _, code := range codes {
		s.AnyOf = append(s.AnyOf, d.refusal(code, status))
	}
	if len(codes) == 1 {
		s = s.AnyOf[0]
	}
	response := object{"description": http.StatusText(status) + ".", "content": content(s)}
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable {
		response["headers"] = object{"Retry-After": object{"description": "The seconds until a repeat.", "schema": &schema.JSON{Type: "integer"}}}
	}
	return response
}

// refusal returns the reference to the schema of a code, and defines that when it is first met.
func (d *routeDocument) refusal(code string, status int) *schema.JSON {
	// An application may use a code of the waiting room for a refusal of its own, which lacks the place.
	hasPlace := status == http.StatusGone || status == http.StatusTooManyRequests && code == "waiting"
	name := pascalCase(cmp.Or(code, "other")) + "Refusal"
	if hasPlace {
		name = pascalCase(code) + "Place"
	}
	id := code + " " + name
	if d.refusals[id] != nil {
		return d.refusals[id]
	}
	s := &schema.JSON{Type: "object", Required: []string{"refusal", "error", "effect"}, Properties: schema.Properties{
		{Name: "refusal", Schema: &schema.JSON{Type: "string", Const: code}}, text("error", "The reason, for people."), {Name: "effect", Schema: d.effect},
	}}
	if hasPlace {
		s.Properties = append(s.Properties,
			text("state", "waiting, paused, before-start or closed."),
			schema.Property{Name: "position", Schema: &schema.JSON{Type: "integer", Description: "1 for the next to be admitted."}},
			schema.Property{Name: "wait_seconds", Schema: &schema.JSON{Type: "integer", Description: "An estimate."}},
			text("replaced", "Why the request's ticket was replaced."), text("ticket", "Send it as Spacegrid-Ticket with the repeat, unless you keep cookies."))
	} else {
		s.Properties = append(s.Properties,
			text("field", "The path of the field that is malformed, or of the entry's field that cannot hold a value."), text("constraint", "The name of the violated constraint."),
			text("request", "The id under which the server's log has the cause."))
	}
	d.refusals[id] = d.define(name, s)
	return d.refusals[id]
}

func text(name, description string) schema.Property {
	return schema.Property{Name: name, Schema: &schema.JSON{Type: "string", Description: description}}
}
