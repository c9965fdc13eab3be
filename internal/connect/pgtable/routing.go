package pgtable

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// noTag begins the keys of [Options.UntaggedKeys].
const noTag = "{}"

// WhyNoRouting says why a reader cannot route a table with some key columns by a column, as a clause, or returns "". Equal values of
// a routing column must have one spelling, because a search for one visits only the partition of that text.
func (t *Table) WhyNoRouting(key []string, name string) string {
	switch c := t.Column(name); {
	case c == nil:
		return fmt.Sprintf("it has no column %s", name)
	case !slices.Contains(key, name):
		return fmt.Sprintf("column %s is not in its key (%s), so the key of a row would not tell its partition", name, strings.Join(key, ", "))
	case strings.ContainsAny(name, `."`):
		return fmt.Sprintf("the name of column %s has a dot or a quote", name)
	case !slices.Contains([]kind{kindInteger, kindText, kindUUID}, c.Type.kind) || !c.Type.ExactInKeys():
		return fmt.Sprintf("column %s has the type %s, and a routing column is an integer, a text, a varchar or a uuid", name, c.Type.Name)
	case c.collation == sqltype.MarkNondeterministic:
		return fmt.Sprintf("column %s has a nondeterministic collation, in which different texts are equal", name)
	}
	return ""
}

// WhyNoRouting is [Table.WhyNoRouting] for the table's own key. The table must have no Problem.
func (t *StructTable) WhyNoRouting(name string) string { return t.described.WhyNoRouting(t.Key, name) }

// SpelledColumns returns the key columns that a key spells after its {tag}, or all if it has none.
func (c *Codec) SpelledColumns() []string {
	names := make([]string, len(c.parts))
	for n, i := range c.parts {
		names[n] = c.Columns[i].Name
	}
	return names
}

// IdentifyingColumns returns the key columns in the order in which a key has them, so with the routing column first.
func (c *Codec) IdentifyingColumns() []string {
	names := c.SpelledColumns()
	if c.routing < 0 || slices.Contains(c.parts, c.routing) {
		return names
	}
	return slices.Insert(names, 0, c.Columns[c.routing].Name)
}

// tagOf returns the text of a row's routing value.
func (c *Codec) tagOf(row [][]byte) []byte { return c.Columns[c.routing].Type.keyPart(row[c.routing]) }

func isTag(text []byte) bool { return len(text) > 0 && bytes.IndexByte(text, '}') < 0 }

func (c *Codec) errNoTag() error {
	return fmt.Errorf("routing column %s is empty or contains }", c.Columns[c.routing].Name)
}

// untaggedParts returns the positions of the columns that a key spells after noTag.
func (c *Codec) untaggedParts() []int { return append([]int{c.routing}, c.parts...) }
