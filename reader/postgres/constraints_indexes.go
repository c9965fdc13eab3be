package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgexpr"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
)

// An index refuses a row as a duplicate, because one of its expressions fails, or because the entry is too large. The file is pure.

// hashingClasses are the operator classes of GIN that keep only short keys of any value.
var hashingClasses = []string{"jsonb_ops", "jsonb_path_ops", "gin_trgm_ops"}

// uniques returns the unique indexes and exclusion constraints. Of a table without the setting, it returns those that are referred to.
func (t *constrainedTable) uniques() (list []source.Constraint) {
	for i := range t.indexes {
		if x := &t.indexes[i]; (x.Unique || x.Exclusion) && (t.checked || slices.Contains(t.referred, x.OID)) {
			list = append(list, t.unique(x))
		}
	}
	return list
}

func (t *constrainedTable) unique(x *pgtable.IndexFacts) source.Constraint {
	if x.Unique && !x.NullsEqual && t.getsOnlyNulls(x) {
		return source.Constraint{Name: x.Name, Kind: space.Unique.String(), Fields: x.Columns()}
	}
	c := source.Constraint{Name: x.Name, Kind: space.Unique.String(), Fields: t.fieldsOf(x), Unchecked: t.whyNotWhole(), Partial: t.whyPartial(x)}
	c.NullPasses = !x.NullsEqual && slices.Equal(c.Fields, x.Columns()) && !slices.Contains(x.Columns(), "") && t.staysNull(c.Fields)
	if x.Primary {
		c.Kind = source.KindPrimaryKey
	}
	switch {
	case x.Exclusion:
		c.Kind, c.Unchecked = kindExclusion, "the grid has no such constraints"
	case x.OfPartition:
		c.Unchecked = "only one partition has it"
	case c.Unchecked != "":
	case !x.Valid:
		c.Unchecked = "its index is not valid"
	case !x.Plain:
		c.Unchecked = "its collation or operator class takes different values as equal"
	case t.isKey(x) && !slices.Contains(x.Classes, citextClass):
		c.Unchecked = cmp.Or(t.whyNotEqual(x.Columns()), because(slices.ContainsFunc(x.Columns(), func(name string) bool {
			return representation(new(t.columns[name])) == "numeric"
		}), "one of its values can be spelled as several keys"))
	default:
		c.Unchecked = cmp.Or(t.beforeInsert, t.addUniqueRule(&c, x))
		c.RowByRow = x.Immediate && !t.isKey(x)
	}
	if t.isKey(x) && t.checked { // no update changes a key
		c.On = source.Inserts
		t.addKeyRule(&c)
	}
	return c
}

// getsOnlyNulls reports whether an index reads nothing but columns that the grid's inserts leave null, and its updates as they are.
func (t *constrainedTable) getsOnlyNulls(x *pgtable.IndexFacts) bool {
	read := t.fieldsOf(x)
	return read != nil && t.replaced == 0 && !slices.ContainsFunc(slices.Concat(read, x.Parts), func(name string) bool {
		c := t.codec.Table.Column(name) // nil for an expression
		return c == nil || t.codec.Position(name) >= 0 || c.Default || c.Generated || t.stamped[name] != ""
	})
}

// citextClass is the operator class that compares a citext without its case.
const citextClass = "citext_ops"

// addKeyRule has the spelling of a key checked, unless the space takes it from fields.
func (t *constrainedTable) addKeyRule(c *source.Constraint) {
	switch rule := t.keyRule(c.Name); {
	case t.codec.KeyIsFields():
	case rule == nil:
		c.Unchecked = cmp.Or(c.Unchecked, "one of its values can be spelled as several keys")
	default:
		c.Tests, c.NeedsRules = []sqlrule.Rule{*rule}, true
	}
}

// addUniqueRule gives a unique constraint its rule, or says why it cannot.
func (t *constrainedTable) addUniqueRule(c *source.Constraint, x *pgtable.IndexFacts) (why string) {
	compiler := pgexpr.Compiler{Operand: t.ruleOperand}
	parts, plain := make([]string, x.Keys), true
	for i := range parts {
		var err error
		if parts[i], err = t.uniquePart(&compiler, x, i); err != nil {
			return err.Error()
		}
		plain = plain && parts[i] == "$"+strconv.Itoa(i+1)
	}
	rule := &space.Constraint{Name: x.Name, Kind: space.Unique, Fields: compiler.Fields, NullsEqual: x.NullsEqual}
	for _, name := range rule.Fields {
		awaited := t.whyAwaited(name)
		switch why := t.whyNoField(name); {
		case why != "":
			return why
		case awaited != "" && (x.NullsEqual || !slices.Contains(x.Columns(), name)): // the absent field would count as a value
			return awaited
		case awaited != "" && !randomDefault.MatchString(t.columns[name].Expression):
			c.Partial = awaited + ", if a write leaves it out"
		}
	}
	filter, test, why := t.uniqueCondition(&compiler, x.Predicate)
	if rule.Condition = filter; why != "" {
		return "its condition cannot be evaluated: " + why
	}
	if !plain || test != "" {
		rule.Condition, c.NeedsRules = sqlrule.UniqueCondition(parts, test, filter), true
		if key, _, err := sqlrule.CutUniqueKey(rule.Condition, len(parts)); err != nil || key == nil || len(rule.Fields) != len(parts) {
			return "it is on an expression other than lower or coalesce of a column"
		}
	}
	c.Rule = rule
	return ""
}

// uniqueCondition translates the condition of a partial index to a filter, or else to an expression on the fields that the compiler has.
func (t *constrainedTable) uniqueCondition(compiler *pgexpr.Compiler, predicate string) (filter, test, why string) {
	if predicate == "" {
		return "", "", ""
	}
	condition, err := pgexpr.Translate(predicate, t.filterOperand)
	if err == nil && !condition.Computes {
		return condition.Text, "", ""
	}
	compared := len(compiler.Fields)
	switch term, failure := compiler.Compile(predicate); {
	case failure == nil && !term.Fails && len(compiler.Fields) == compared && t.whyNotKnown(compiler.Fields) == "":
		return "", term.Text, ""
	case err != nil:
		return "", "", err.Error()
	}
	return "", "", "it may overflow"
}

// uniquePart returns the expression by which an index compares its i-th part.
func (t *constrainedTable) uniquePart(compiler *pgexpr.Compiler, x *pgtable.IndexFacts, i int) (string, error) {
	name := x.Parts[i]
	if name == "" {
		term, err := compiler.Compile(x.Expressions[i])
		if err == nil && (x.Classes[i] == citextClass || term.Type == "character") {
			err = fmt.Errorf("it is on an expression of type %s", term.Type)
		}
		return term.Text, err
	}
	if _, err := compiler.Column(name); err != nil {
		return "", err
	}
	field, folding := "$"+strconv.Itoa(slices.Index(compiler.Fields, name)+1), t.foldings[pgtable.DefaultCollation]
	if x.Classes[i] == citextClass && folding != "" {
		return fmt.Sprintf("lower(text(%s), %q)", field, folding), nil
	}
	if why := t.whyNotEqual([]string{name}); why != "" {
		return "", errors.New(why)
	}
	return field, nil
}

// staysNull reports whether the row has null in a column if the entry lacks the field.
func (t *constrainedTable) staysNull(names []string) bool {
	return len(names) > 0 && t.whyNotKnown(names) == ""
}

// fieldsOf returns the columns that an index compares or tests, or nil if that may be all.
func (t *constrainedTable) fieldsOf(x *pgtable.IndexFacts) []string {
	expressions := strings.Join(x.Expressions, " ") + x.Predicate
	read := t.columnsIn(expressions)
	if read == nil && strings.Contains(expressions, ".*") {
		return nil
	}
	named := slices.DeleteFunc(slices.Clone(x.Columns()), func(name string) bool { return name == "" })
	return append(named, slices.DeleteFunc(read, func(name string) bool { return slices.Contains(named, name) })...)
}

func (t *constrainedTable) isKey(x *pgtable.IndexFacts) bool {
	return x.Unique && !x.OfPartition && x.Predicate == "" &&
		slices.Equal(slices.Sorted(slices.Values(x.Columns())), slices.Sorted(slices.Values(t.keyColumns())))
}

// indexEntries returns a constraint for each index that may refuse a row by itself. It has the name of the index.
func (t *constrainedTable) indexEntries() (list []source.Constraint) {
	for i := range t.indexes {
		x := &t.indexes[i]
		if x.Exclusion && int(x.Keys) == len(x.Parts) || t.isKey(x) && int(x.Keys) == len(x.Parts) { // one is listed, and a key is short
			continue
		}
		entry := indexEntry{compiler: pgexpr.Compiler{Operand: t.anyOperand}}
		err := entry.read(t, x)
		fits := entry.unbounded == 0 && sqlrule.EntryBytes+entry.fixed+entry.bounded <= sqlrule.MaxIndexBytes
		if err == nil && !entry.fails && (fits || t.getsOnlyNulls(x)) {
			continue
		}
		c := source.Constraint{Name: x.Name, Kind: kindIndex, Refinement: source.Refinement{NeedsRules: true}}
		if c.Fields = t.fieldsOf(x); c.Fields != nil {
			c.Fields = append(c.Fields, x.Parts[x.Keys:]...)
		}
		for j := 0; j < len(entry.compiler.Fields) && err == nil; j++ {
			name := entry.compiler.Fields[j]
			_, err = t.ruleOperand(name)
			if why := t.whyAwaited(name); why != "" && (entry.fails || !t.surelyDefaults(t.codec.Table.Column(name))) {
				c.Partial = why + ", if a write leaves it out"
			}
		}
		if err != nil {
			c.Unchecked = err.Error()
		} else {
			c.Tests = []sqlrule.Rule{{Kind: sqlrule.Index, Name: x.Name, Fields: entry.compiler.Fields, Text: entry.expression()}}
		}
		list = append(list, c)
	}
	return list
}

// indexEntry is what an index computes and stores for a row.
type indexEntry struct {
	compiler  pgexpr.Compiler
	condition string   // of a partial index
	terms     []string // for the values whose size varies
	fails     bool     // a term or the condition can
	// fixed is the bytes of the other values. bounded is the most that the terms take, apart from so many that have no bound.
	fixed, bounded, unbounded int
}

func (e *indexEntry) read(t *constrainedTable, x *pgtable.IndexFacts) error {
	for i, name := range x.Parts {
		hashes := x.Method == "hash" || x.Method == "gin" && slices.Contains(hashingClasses, x.Classes[i])
		var err error
		switch {
		case name == "":
			err = e.addExpression(x.Expressions[i], x.Method, hashes)
		case !hashes:
			err = e.addColumn(t.codec.Table.Column(name), x.Method)
		}
		if err != nil {
			return err
		}
	}
	if x.Predicate == "" {
		return nil
	}
	condition, err := e.compiler.Compile(x.Predicate)
	e.condition, e.fails = condition.Text, e.fails || condition.Fails
	return err
}

func (e *indexEntry) addExpression(expression, method string, hashes bool) error {
	term, err := e.compiler.Compile(expression)
	if err == nil && method != "btree" && !hashes {
		err = fmt.Errorf("the grid does not know what an index of the kind %s holds", method)
	}
	if e.fails = e.fails || term.Fails; hashes {
		term.Text = "isnull(" + term.Text + ")"
	} else if term.Varies() {
		e.unbounded++
	}
	e.terms, e.bounded = append(e.terms, term.Text), e.bounded+sqlrule.ScalarBytes
	return err
}

func (e *indexEntry) addColumn(c *pgtable.Column, method string) error {
	if c == nil {
		return errors.New("it has a column that the table lacks")
	}
	most, rule := c.Type.IndexBytes(), c.Type.Rule()
	element, isArray := strings.CutSuffix(rule, "[]")
	switch {
	case most > 0 && most <= sqlrule.ScalarBytes:
		e.fixed += most
		return nil
	case method == "gin" && isArray && !strings.HasPrefix(element, "text") && c.Type.ElementBytes() > 0:
		return nil
	case rule == "" && !c.Generated: // its type is listed
		return nil
	case method != "btree" && (method != "gin" || !isArray || !strings.HasPrefix(element, "text")), isArray && strings.HasPrefix(element, "char"):
		return fmt.Errorf("the grid does not know how much of column %s an index of the kind %s holds", c.Name, method)
	}
	term, err := e.compiler.Column(c.Name)
	if method == "gin" {
		term.Text, e.fixed = "longest("+term.Text+")", e.fixed+sqlrule.ScalarBytes
	}
	if e.terms, e.fixed, e.bounded = append(e.terms, term.Text), e.fixed+c.Type.Padding(), e.bounded+most; most == 0 {
		e.unbounded++
	}
	return err
}

// expression gives the size of the entry, or null for a row that has none.
func (e *indexEntry) expression() string {
	size := "entry(" + strings.Join(append([]string{strconv.Itoa(e.fixed)}, e.terms...), ", ") + ")"
	if e.condition == "" {
		return size
	}
	return "case(" + e.condition + ", " + size + ", null)"
}
