package postgres

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// This file over-approximates the tables that triggers and rules may write, as a transitive closure over the words of their
// sources. It parses no statement, so a table counts also if it is only read, or named in a comment. The file is pure.

var (
	sourceWord = regexp.MustCompile(`\w+`)
	// dynamicSQL matches what runs statements, or spells names, that the words do not show.
	dynamicSQL = regexp.MustCompile(`\b(?:execute|query_to_xml\w*|ts_stat|ts_rewrite)\b|\bu&"`)

	// rowTriggers are the symbols of the server's triggers in C that change only their own row.
	rowTriggers = []string{
		"autoinc", "insert_username", "moddatetime", "suppress_redundant_updates_trigger", "tsvector_update_trigger_bycolumn", "tsvector_update_trigger_byid",
	}
	// computingLibraries have functions that are volatile only because they draw random numbers.
	computingLibraries = []string{"$libdir/pgcrypto", "$libdir/uuid-ossp"}
)

// reach says which trigger or rule may write a table, in words such as "the trigger a of table b".
type reach struct {
	tables map[uint32]string
	all    string // one that may write any table
}

// writerOf returns "" if none may.
func (r reach) writerOf(table uint32) string { return cmp.Or(r.tables[table], r.all) }

// reachOf follows the triggers and rules that writes to some tables fire, also through their cascades. It leaves out those
// that are exempt for a table of their family.
func reachOf(code *pgtable.Code, written []uint32, exempt func(table uint32, name string) bool) reach {
	c := newClosure(code)
	fired := c.connected(written, func(r *pgtable.RelationFacts) []uint32 { return slices.Concat(r.Family, r.Cascades) })
	for i := range code.Hooks {
		h := &code.Hooks[i]
		if !h.OnWrite || !fired[h.Table] {
			continue
		}
		family, skip := c.connected([]uint32{h.Table}, func(r *pgtable.RelationFacts) []uint32 { return r.Family }), false
		for table := range family {
			skip = skip || exempt(table, h.Name)
		}
		if skip {
			continue
		}
		c.origin = fmt.Sprintf("the %s %s of table %s", cmp.Or(because(h.Rule, kindRule), kindTrigger), h.Name, c.relations[h.Table].Name)
		for table := range family {
			if h.Replaces {
				c.mark(table)
			}
		}
		c.visit(h.Functions, h.Relations)
	}
	return c.reach
}

// closure is a depth-first search. It visits each object once, so a table is attributed to the first origin that leads to it.
type closure struct {
	reach
	origin string

	functions map[uint32]*pgtable.FunctionFacts
	relations map[uint32]pgtable.RelationFacts
	hooks     map[uint32][]*pgtable.HookFacts
	// byWord has the objects by their names in lower case. byText has those whose names are no single word, as quotes spell them.
	byWord, byText               map[string]namedObjects
	seenFunctions, seenRelations map[uint32]bool
}

// namedObjects are those of one name in all schemas.
type namedObjects struct{ functions, relations []uint32 }

func newClosure(code *pgtable.Code) *closure {
	c := &closure{
		reach: reach{tables: map[uint32]string{}}, functions: map[uint32]*pgtable.FunctionFacts{}, relations: map[uint32]pgtable.RelationFacts{},
		hooks: map[uint32][]*pgtable.HookFacts{}, byWord: map[string]namedObjects{}, byText: map[string]namedObjects{},
		seenFunctions: map[uint32]bool{}, seenRelations: map[uint32]bool{},
	}
	for i := range code.Functions {
		f := &code.Functions[i]
		c.functions[f.OID] = f
		c.name(f.Name, []uint32{f.OID}, nil)
	}
	for _, r := range code.Relations {
		c.relations[r.OID] = r
		c.name(r.Name, nil, []uint32{r.OID})
	}
	for i := range code.Hooks {
		h := &code.Hooks[i]
		c.hooks[h.Table] = append(c.hooks[h.Table], h)
	}
	return c
}

func (c *closure) name(name string, functions, relations []uint32) {
	index, key := c.byWord, strings.ToLower(strings.ReplaceAll(name, `"`, `""`))
	if sourceWord.FindString(key) != key {
		index = c.byText
	}
	index[key] = namedObjects{append(index[key].functions, functions...), append(index[key].relations, relations...)}
}

// connected returns some relations and all to which edges lead from them.
func (c *closure) connected(from []uint32, edges func(*pgtable.RelationFacts) []uint32) map[uint32]bool {
	found, queue := map[uint32]bool{}, slices.Clone(from)
	for ; len(queue) > 0; queue = queue[1:] {
		if oid := queue[0]; !found[oid] {
			found[oid], queue = true, append(queue, edges(new(c.relations[oid]))...)
		}
	}
	return found
}

func (c *closure) mark(table uint32) { c.tables[table] = cmp.Or(c.tables[table], c.origin) }

func (c *closure) visit(functions, relations []uint32) {
	for _, oid := range functions {
		if f := c.functions[oid]; f != nil && !c.seenFunctions[oid] {
			c.seenFunctions[oid] = true
			c.visit(f.Functions, f.Relations)
			c.visitSource(f)
		}
	}
	for _, oid := range relations {
		if r, known := c.relations[oid]; known && !c.seenRelations[oid] {
			c.seenRelations[oid] = true
			c.mark(oid)
			c.visit(r.Functions, slices.Concat(r.Family, r.Cascades))
			for _, h := range c.hooks[oid] {
				c.visit(h.Functions, h.Relations)
			}
		}
	}
}

func (c *closure) visitSource(f *pgtable.FunctionFacts) {
	text, compiled := strings.ToLower(f.Source), f.Language == "c" || f.Language == "internal"
	switch {
	case compiled && (!f.Volatile || slices.Contains(rowTriggers, f.Source) || slices.Contains(computingLibraries, f.Library)):
		return
	case f.Language != "plpgsql" && f.Language != "sql", dynamicSQL.MatchString(text):
		c.all = cmp.Or(c.all, c.origin)
		return
	}
	for _, word := range sourceWord.FindAllString(text, -1) {
		c.visit(c.byWord[word].functions, c.byWord[word].relations)
	}
	for name, objects := range c.byText {
		if strings.Contains(text, name) {
			c.visit(objects.functions, objects.relations)
		}
	}
}
