package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spacegrid/spacegrid/internal/entry/schema"
)

const schemaPrefix = "#/components/schemas/"

var summaries = map[Kind]string{
	Method:  "Call the method %s of unit %s, as one transaction.",
	Service: "Call the service %s of unit %s, on any instance.",
	Scatter: "Call the scatter %s of unit %s, in every partition.",
}

// Operations are additions to the OpenAPI document of the HTTP port.
type Operations struct {
	Paths   map[string]Path
	Schemas map[string]*schema.JSON

	taken map[string]bool // the names of schemas and operations, in lower case
	refs  schema.Refs     // those that all handlers share
}

// Path is an OpenAPI path item.
type Path struct {
	Post object `json:"post"`
}

// object is a part of the document that is only written.
type object = map[string]any

// Operations returns an operation for each handler. Their schemas get names such as ShopBuyRequest, with a number if
// that is among reserved or belongs to another handler.
func (c Catalog) Operations(reserved []string) *Operations {
	o := &Operations{Paths: map[string]Path{}, Schemas: map[string]*schema.JSON{}, taken: map[string]bool{}}
	for _, name := range reserved {
		o.taken[strings.ToLower(name)] = true
	}
	o.refs = schema.Refs{Time: o.define("TimeValue", schema.TimeJSON()).Ref, Bytes: o.define("BytesValue", schema.BytesJSON()).Ref}
	for _, unit := range slices.Sorted(maps.Keys(c)) {
		for i := range c[unit] {
			o.add(unit, &c[unit][i])
		}
	}
	return o
}

func (o *Operations) add(unit string, h *Handler) {
	name := o.reserve(pascalCase(unit + " " + h.Name))
	call := schema.Wrap("request", o.defineAll(name+"Request", &h.Request, h.Strict))
	if h.Kind == Method && h.KeyField == "" {
		key := schema.Property{Name: "key", Schema: &schema.JSON{Type: "string", Description: "Selects the partition."}}
		call.Properties, call.Required = slices.Insert(call.Properties, 0, key), append(call.Required, key.Name)
	}
	reply := schema.Wrap("response", o.defineAll(name+"Response", &h.Response, false))
	about := object{"unit": unit, "handler": h.Name, "kind": h.Kind}
	if len(h.Refusals) > 0 {
		about["refusals"] = h.Refusals
		o.define(name+"Refusal", &schema.JSON{
			Type: "string", Enum: h.Refusals, Description: fmt.Sprintf("What %s of unit %s declares as the member refusal of a problem.", h.Name, unit),
		})
	}
	o.Paths["/v1/units/"+url.PathEscape(unit)+"/"+url.PathEscape(h.Name)] = Path{object{
		"operationId": "call" + name,
		"tags":        []string{unit},
		"summary":     fmt.Sprintf(cmp.Or(summaries[h.Kind], "Call %s of unit %s."), h.Name, unit),
		"x-spacegrid": about,
		"parameters": []object{
			{
				"name": "Idempotency-Key", "in": "header", "schema": &schema.JSON{Type: "string"},
				"description": "The id of the request. Of all calls of a method or a scatter with the same id, one takes effect. A service gets it as its request id.",
			},
			{"$ref": "#/components/parameters/Timeout"},
		},
		"requestBody": object{"required": true, "content": content(o.define(name+"Call", call))},
		"responses": object{
			"200":     object{"description": "Done.", "content": content(o.define(name+"Reply", reply))},
			"default": object{"$ref": "#/components/responses/Problem"},
		},
	}}
}

func content(s *schema.JSON) object { return object{"application/json": object{"schema": s}} }

// defineAll adds the structs of a type, and returns the type's schema. Its own struct gets the name, and the others add
// their Go names to it.
func (o *Operations) defineAll(name string, s *schema.Schema, strict bool) *schema.JSON {
	refs := o.refs
	for i, t := range s.Structs {
		suffix, _, _ := strings.Cut(cmp.Or(t.Name, "Object"), "[") // without type arguments
		if s.Root.Kind == schema.Struct && s.Root.Struct == i {
			suffix = ""
		}
		refs.Structs = append(refs.Structs, schemaPrefix+o.reserve(name+pascalCase(suffix)))
	}
	for i, ref := range refs.Structs {
		o.Schemas[strings.TrimPrefix(ref, schemaPrefix)] = s.Structs[i].JSON(&refs, strict)
	}
	return s.Root.JSON(&refs)
}

// define adds a schema, and returns a reference to it.
func (o *Operations) define(name string, s *schema.JSON) *schema.JSON {
	name = o.reserve(name)
	o.Schemas[name] = s
	return &schema.JSON{Ref: schemaPrefix + name}
}

// reserve returns a name that differs from all others in more than its case, because generators make files of them.
func (o *Operations) reserve(wanted string) string {
	name := wanted
	for n := 2; o.taken[strings.ToLower(name)]; n++ {
		name = wanted + strconv.Itoa(n)
	}
	o.taken[strings.ToLower(name)] = true
	return name
}

// pascalCase keeps only ASCII letters and digits, which names may have in every language.
func pascalCase(text string) string {
	separates := func(r rune) bool { return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	var b strings.Builder
	for w := range strings.FieldsFuncSeq(text, separates) {
		b.WriteString(strings.ToUpper(w[:1]) + w[1:])
	}
	return b.String()
}
