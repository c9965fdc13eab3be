package sqlrule

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Checker applies a [Set]. It is immutable.
type Checker struct {
	values      map[string]*columnType // by field
	key         *keyRule
	expressions []expressionRule
	noLease     string
}

type expressionRule struct {
	Rule
	root *node
}

// Violation is a rule that an entry breaks.
type Violation struct {
	Kind Kind
	// Name is that of the rule, or the field of a Value rule.
	Name string
	// Problem continues a sentence about the entry. It quotes no value, which the writer may have no right to read.
	Problem string
}

// Checker parses the rules, so keep the result. It fails for those of a later release.
func (s Set) Checker() (*Checker, error) { return compile(s.List()) }

func compile(list []Rule) (*Checker, error) {
	c := &Checker{values: map[string]*columnType{}}
	for _, r := range list {
		var err error
		switch {
		case r.Kind == Value && len(r.Fields) == 1:
			c.values[r.Fields[0]], err = parseType(r.Text)
		case r.Kind == Key:
			c.key, err = parseKeyRule(&r)
		case r.Kind == NoLease:
			c.noLease = r.Name
		case r.Kind == Check, r.Kind == Index:
			x := expressionRule{Rule: r}
			x.root, err = parseExpression(r.Text, len(r.Fields))
			c.expressions = append(c.expressions, x)
		default:
			err = errors.New("its kind is unknown")
		}
		if err != nil {
			return nil, fmt.Errorf("the rule %q on %s: %w", r.Name, strings.Join(r.Fields, ", "), err)
		}
	}
	return c, nil
}

// NoLease returns the name of the rule of that kind, or "" if there is none.
func (c *Checker) NoLease() string { return c.noLease }

// Violation returns the first rule that the fields of an entry break, or nil. before has the fields that they replace,
// or is nil.
func (c *Checker) Violation(key, before, fields []byte) *Violation {
	if c.key != nil {
		if complete, err := c.key.withKey(key, fields); err == nil {
			fields = complete
		} else if before == nil {
			return &Violation{Key, c.key.name, "has a key that no row can have: " + err.Error()}
		}
	}
	for name, v := range msgp.EachField(fields) {
		if t := c.values[string(name)]; t != nil {
			if err := t.check(v); err != nil && !unchanged(before, fields, string(name)) {
				return &Violation{Value, string(name), fmt.Sprintf("has a value in field %s that its column cannot hold: %v", name, err)}
			}
		}
	}
	for i := range c.expressions {
		x := &c.expressions[i]
		if x.Kind == Index && unchanged(before, fields, x.Fields...) {
			continue
		}
		if problem := x.problem(fields); problem != "" {
			return &Violation{x.Kind, x.Name, problem}
		}
	}
	return nil
}

func (x *expressionRule) problem(fields []byte) string {
	if size, ok := textEntryBytes(x.root, row{x.Fields, fields}); ok && size <= MaxIndexBytes {
		return ""
	}
	result, err := x.root.eval(&row{x.Fields, fields})
	size, _ := result.(int64)
	switch {
	case err != nil:
		return fmt.Sprintf("has values in %s for which it cannot be computed: %v", strings.Join(x.Fields, ", "), err)
	case result == any(false):
		return "does not meet its condition on " + strings.Join(x.Fields, ", ")
	case size > MaxIndexBytes:
		return fmt.Sprintf("may take %d bytes of %s into this index, which holds at most %d for a row", size, strings.Join(x.Fields, ", "), MaxIndexBytes)
	}
	return ""
}

func unchanged(before, fields []byte, names ...string) bool {
	return before != nil && !slices.ContainsFunc(names, func(name string) bool {
		old, _ := msgp.Field(before, name)
		now, _ := msgp.Field(fields, name)
		return !bytes.Equal(old, now)
	})
}
