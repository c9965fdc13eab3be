package pgoracle

import (
	"fmt"
	"strings"
)

// DrawRouted is [DrawConstrained] with most tables routed by a column of their keys. Some of their unique constraints and foreign keys
// include that column, and others do not. Routed tables and others refer to each other.
func DrawRouted(seed uint64) *Constrained { return drawConstrained(seed, true) }

// drawRouting decides the key and the routing of a table.
func (c *Constrained) drawRouting(table string) {
	if c.Routing == nil {
		c.Routing = map[string]string{}
	}
	c.Routing[table] = oneOf(c, partColumn, partColumn, partColumn, idColumn, "")
	c.composite[table] = c.composite[table] || c.Routing[table] == partColumn
}

// Route adds the routing of each table to the settings that a plan has written.
func (c *Constrained) Route(plan string) string {
	for table, column := range c.Routing {
		if line := fmt.Sprintf("    space: %s\n", c.Space(table)); column != "" {
			plan = strings.Replace(plan, line, line+"    routing: "+column+"\n", 1)
		}
	}
	return plan
}

// EntryKey returns the key of a row's entry.
func (s *Schema) EntryKey(k Key) []byte {
	id, part, composite := strings.Cut(k.ID, ":")
	switch routing := s.Routing[k.Table]; {
	case routing == "":
		return []byte(k.ID)
	case routing == partColumn:
		return fmt.Appendf(nil, "{%s}%s", part, id)
	case composite:
		return fmt.Appendf(nil, "{%s}%s", id, part)
	}
	return fmt.Appendf(nil, "{%s}%[1]s", id)
}
