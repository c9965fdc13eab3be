package sqlrule

import (
	"bytes"
	"errors"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A unique constraint on expressions has them in its condition, as in: by lower(text($1), "unicode"); $2; where a is null.
// A condition that no filter can say follows "if". No filter begins so. A program that does not know this form therefore refuses to write, instead of comparing the fields as they are.
const (
	uniquePrefix    = "by "
	uniqueSeparator = "; "
	uniqueIf        = "; if "
	uniqueWhere     = "; where "
)

var errPart = errors.New("only lower and coalesce with a constant can be applied to a field")

// UniqueKey says how a unique constraint compares each of its fields. The forms are those whose matches a search can find.
type UniqueKey struct {
	parts []uniquePart
	test  *node // or nil
}

type uniquePart struct {
	folding  *folding // or nil
	fallback []byte   // the value in place of null, or nil
}

// Candidates describes values of a field among which are all that a [UniqueKey] takes for one.
type Candidates struct {
	// Value is that value. If Pattern is not empty, it says instead which text matches under sqltype.AsSimpleLower.
	Value   []byte
	Pattern string
	// OrNull says that null is among them.
	OrNull bool
}

// UniqueCondition returns the condition of a unique constraint with an expression for each field, in their order. It applies to the
// entries that meet the expression test and the filter, which may be empty.
func UniqueCondition(parts []string, test, filter string) string {
	text := uniquePrefix + strings.Join(parts, uniqueSeparator)
	if test != "" {
		text += uniqueIf + test
	}
	if filter != "" {
		text += uniqueWhere + filter
	}
	return text
}

// HasUniqueKey reports whether a condition is a result of [UniqueCondition]. A filter may begin with a field that is named by.
func HasUniqueKey(condition string) bool {
	rest, ok := strings.CutPrefix(condition, uniquePrefix)
	return ok && (strings.HasPrefix(rest, "$1") || strings.HasPrefix(rest, "lower(") || strings.HasPrefix(rest, "coalesce(") || strings.HasPrefix(rest, "text("))
}

// CutUniqueKey is the inverse of [UniqueCondition] for a constraint with so many fields. Any other condition is all filter.
func CutUniqueKey(condition string, fields int) (key *UniqueKey, filter string, err error) {
	if !HasUniqueKey(condition) {
		return nil, condition, nil
	}
	key, p := new(UniqueKey), parser{rest: condition, fields: fields}
	for before := uniquePrefix; len(key.parts) < fields && p.accept(before); before = uniqueSeparator {
		n, err := p.node(0)
		if err != nil {
			return nil, "", err
		}
		part, ok := uniquePartOf(n, len(key.parts)+1)
		if !ok {
			return nil, "", errPart
		}
		key.parts = append(key.parts, part)
	}
	if p.accept(uniqueIf) {
		if key.test, err = p.node(0); err != nil {
			return nil, "", err
		}
	}
	if len(key.parts) < fields || p.rest != "" && !p.accept(uniqueWhere) {
		return nil, "", errSyntax
	}
	return key, p.rest, nil
}

func uniquePartOf(n *node, field int) (part uniquePart, ok bool) {
	if n.name == "coalesce" && len(n.args) == 2 && n.args[1].constant != nil {
		n, part.fallback = n.args[0], encode(n.args[1].constant)
	}
	if n.name == "lower" {
		n, part.folding = n.args[0], n.args[1].constant.(*folding)
	}
	if n.name == "text" || n.name == "int" || n.name == "bool" { // the space declares these types
		n = n.args[0]
	}
	return part, n.field == field
}

// Applies reports whether an entry meets the test. names are the fields of the constraint.
func (k *UniqueKey) Applies(names []string, fields []byte) bool {
	if k.test == nil {
		return true
	}
	result, _ := k.test.eval(&row{names, fields}) // only a value that its column refuses makes it fail
	return result == any(true)
}

// Compared returns what the constraint compares in place of the encoded value of its i-th field, which may be null.
func (k *UniqueKey) Compared(i int, v []byte) []byte {
	part := &k.parts[i]
	if msgp.KindOf(v) == msgp.Nil && part.fallback != nil {
		return part.fallback
	}
	if text, _, err := msgp.ReadString(v); err == nil && part.folding != nil {
		return msgp.AppendString(nil, part.folding.lower(string(text)))
	}
	return v
}

// Candidates takes a result of Compared. maxPattern limits the bytes of a pattern.
func (k *UniqueKey) Candidates(i int, compared []byte, maxPattern int) Candidates {
	part := &k.parts[i]
	c := Candidates{Value: compared, OrNull: bytes.Equal(compared, part.fallback)}
	if text, _, err := msgp.ReadString(compared); err == nil && part.folding != nil {
		c.Pattern = part.folding.pattern(string(text), maxPattern)
	}
	return c
}
