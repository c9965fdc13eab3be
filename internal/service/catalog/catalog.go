// Package catalog describes the handlers of units: their names, kinds and types. It is pure. Package dispatch collects
// a [Catalog] from the instances, and the HTTP port publishes it as [Operations] of its OpenAPI document.
package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/spelling"
	"github.com/spacegrid/spacegrid/internal/entry/schema"
)

// Kind says where a handler runs.
type Kind string

// The kinds of handlers.
const (
	Method  Kind = "method"
	Service Kind = "service"
	Scatter Kind = "scatter"
)

// Handler describes one handler.
type Handler struct {
	Name string `json:"name"`
	Kind Kind   `json:"kind"`
	// KeyField is the field of the request that a method is routed by. If it is empty, callers pass the key.
	KeyField string `json:"key_field,omitempty"`
	// Strict says that a request with an unknown field is refused.
	Strict   bool          `json:"strict,omitempty"`
	Request  schema.Schema `json:"request"`
	Response schema.Schema `json:"response"`
	// Refusals are the codes that it declares, as the HTTP port gives them.
	Refusals []string `json:"refusals,omitempty"`
}

// Catalog has the handlers of each unit, sorted by name.
type Catalog map[string][]Handler

// Add adds the handlers of a unit that c lacks. So while two versions run, the first to describe a handler decides.
func (c Catalog) Add(unit string, handlers []Handler) {
	for _, h := range handlers {
		if at, found := c.find(unit, h.Name); !found {
			c[unit] = slices.Insert(c[unit], at, h)
		}
	}
}

// Merge is Add for all units of another catalog.
func (c Catalog) Merge(other Catalog) {
	for unit, handlers := range other {
		c.Add(unit, handlers)
	}
}

// Handler returns the description of a handler.
func (c Catalog) Handler(unit, name string) (h Handler, found bool) {
	at, found := c.find(unit, name)
	if found {
		h = c[unit][at]
	}
	return h, found
}

func (c Catalog) find(unit, name string) (at int, found bool) {
	return slices.BinarySearchFunc(c[unit], name, func(h Handler, name string) int { return cmp.Compare(h.Name, name) })
}

// Advice says why a call has found no handler, and what it may have meant. It returns "" if c does not explain it.
func (c Catalog) Advice(unit, name string, keyed bool) string {
	at, found := c.find(unit, name)
	switch {
	case len(c) == 0:
		return ""
	case len(c[unit]) == 0:
		return fmt.Sprintf("no unit %.64q has handlers; %s", unit, spelling.Advice(unit, slices.Sorted(maps.Keys(c))))
	case found && keyed && c[unit][at].Kind == Service:
		return fmt.Sprintf("%s of unit %s is a service; call it without a key", name, unit)
	case found:
		return ""
	}
	names := make([]string, len(c[unit]))
	for i := range names {
		names[i] = c[unit][i].Name
	}
	return fmt.Sprintf("unit %q has no handler %.64q; %s", unit, name, spelling.Advice(name, names))
}
