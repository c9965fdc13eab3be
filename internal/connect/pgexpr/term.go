package pgexpr

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// TypeCitext is the type of that extension in an [Operand], whatever its schema.
const TypeCitext = "citext"

const (
	typeSmallint = "smallint"
	typeReal     = "real"
	typeDouble   = "double precision"
	typeChar     = "character"
	typeBytea    = "bytea"
	typeUUID     = "uuid"
	typeTime     = "time without time zone"
	null         = "null"
	// maxCompiledBytes limits a term. A list repeats what is compared with it.
	maxCompiledBytes = 4 * maxBytes
)

var (
	comparisons      = map[string]string{"=": "eq", "<>": "ne", "<": "lt", "<=": "le", ">": "gt", ">=": "ge"}
	calculations     = map[string]string{"+": "add", "-": "sub", "*": "mul", "/": "div", "%": "mod"}
	patternOperators = []string{"~~", "!~~", "~", "!~"}
	functionNames    = []string{
		"length", "char_length", "character_length", "octet_length", "btrim", "ltrim", "rtrim", "left", "lower", "md5", "abs",
		"COALESCE", "GREATEST", "LEAST", "num_nulls", "num_nonnulls", "cardinality", "array_length", "jsonb_typeof",
	}
	// readers has the function of package sqlrule that reads each type.
	readers = map[string]string{
		typeBoolean: "bool", typeSmallint: "int", typeInteger: "int", typeBigint: "int", typeNumeric: "numeric", typeReal: "float4", typeDouble: "float8",
		typeText: "text", typeVarchar: "text", typeChar: "text", TypeCitext: "text", typeUUID: "text", typeTime: "text", typeBytea: "bytea",
		typeDate: "date", typeTimestamp: "timestamp", typeTimestamptz: "timestamp",
	}
	// portablePattern matches the regular expressions that mean the same in PostgreSQL and in Go. It leaves out the classes that
	// depend on a locale, such as \d and [:alpha:].
	portablePattern = regexp.MustCompile(`^(?:[|^$]|\(+|(?:[^\\\[\]{}()|^$*+?]|\\[[:punct:]]|\)|\[\^?(?:[^\\\[\]]|\\[[:punct:]])+\])(?:[*+?]|\{(?:1?\d?\d|2[0-4]\d|25[0-5])(?:,(?:1?\d?\d|2[0-4]\d|25[0-5])?)?\})?)*$`)
)

// read returns the text that reads a field or a string as a type. A type without a reader stays encoded.
func read(text, typ string, enum bool) string {
	switch {
	case typ == typeChar:
		return `rtrim(text(` + text + `), " ")`
	case enum:
		return "text(" + text + ")"
	case readers[typ] != "":
		return readers[typ] + "(" + text + ")"
	}
	return text
}

// literal returns a constant as a value of a type. The server has printed it, so it is in the form in which fields are stored.
func literal(text, typ string) (Term, error) {
	if typ == "bpchar" {
		typ = typeChar
	}
	t := Term{Text: strconv.Quote(text), Type: typ, constant: &text}
	switch {
	case greatest[typ] != 0:
		t.Text = text
	case typ == typeChar:
		t.Text = strconv.Quote(strings.TrimRight(text, " "))
	case typ == typeBytea, strings.HasSuffix(typ, arraySuffix):
		return t, fmt.Errorf("it has the constant %.40q of type %s", text, typ)
	case readers[typ] != "text":
		t.Text = read(t.Text, typ, false)
	}
	return t, nil
}

// call returns a call of a function of package sqlrule. Its collation is what those of the arguments agree on.
func call(name, typ string, args ...Term) Term {
	t, texts := Term{Type: typ}, make([]string, len(args))
	for i, arg := range args {
		texts[i], t.Fails = arg.Text, t.Fails || arg.Fails
		switch {
		case arg.collation == nil || !isText(arg.Type) && arg.Type != typeChar:
		case t.collation == nil:
			t.collation = arg.collation
		case *t.collation != *arg.collation:
			t.collation = &Collation{Deterministic: t.collation.Deterministic && arg.collation.Deterministic}
		}
	}
	t.Text = name + "(" + strings.Join(texts, ", ") + ")"
	return t
}

func isFloat(typ string) bool { return typ == typeReal || typ == typeDouble }

func (t Term) cast(typ string) (Term, error) {
	switch integer := greatest[t.Type] != 0; {
	case t.Text == null:
		t.Type = typ
		return t, nil
	case t.Type == typeUnknown && t.constant != nil:
		return literal(*t.constant, typ)
	case t.elements != nil:
		return t.castElements(strings.TrimSuffix(typ, arraySuffix))
	case t.Type == typ, (isText(t.Type) || t.Type == typeChar || t.Type == TypeCitext) && isText(typ),
		integer && greatest[typ] > greatest[t.Type], t.Type == typeReal && typ == typeDouble:
		t.Type = typ
		return t, nil
	case integer && greatest[typ] != 0:
		return t.within(typ), nil
	case integer && (typ == typeNumeric || isFloat(typ)), t.Type == typeNumeric && isFloat(typ):
		converted := call(readers[typ], typ, t)
		converted.Fails = t.Fails || !integer
		return converted, nil
	case t.Type == typeBoolean && typ == typeInteger:
		return t.asInteger(), nil
	}
	return t, fmt.Errorf("it converts %s to %s", t.name(), typ)
}

func (t Term) castElements(typ string) (list Term, err error) {
	list.elements = make([]Term, len(t.elements))
	for i := 0; i < len(t.elements) && err == nil; i++ {
		list.elements[i], err = t.elements[i].cast(typ)
	}
	return list, err
}

// Varies reports whether values of the term's type have no fixed size.
func (t Term) Varies() bool {
	return !t.enum && t.Type != typeUUID && t.Type != typeTime && slices.Contains([]string{"", "text", "numeric", "bytea"}, readers[t.Type])
}

func (t Term) name() string {
	if t.Type == "" {
		return "a value that the grid does not have exactly"
	}
	return t.Type
}

// within returns an integer that fails outside the range of a type.
func (t Term) within(typ string) Term {
	if name := map[string]string{typeSmallint: "int2", typeInteger: "int4"}[typ]; name != "" {
		t = call(name, typ, t)
	}
	t.Fails = true
	return t
}

func (t Term) asInteger() Term {
	return call("case", typeInteger, t, Term{Text: "1"}, call("not", typeBoolean, t), Term{Text: "0"}, Term{Text: null})
}

// isNull need not read a field.
func (t Term) isNull() Term {
	if t.field != "" {
		t.Text = t.field
	}
	return call("isnull", typeBoolean, t)
}

func applyOperator(a Term, op string, b Term) (Term, error) {
	switch {
	case comparisons[op] != "":
		return comparison(a, comparisons[op], b)
	case calculations[op] != "":
		return calculate(a, op, b)
	}
	return matchPattern(a, op, b)
}

// sameClass reports whether the evaluation has one kind of value for both.
func sameClass(a, b Term) bool {
	return a.Type == b.Type && (readers[a.Type] != "" || a.enum || b.enum) || greatest[a.Type] != 0 && greatest[b.Type] != 0 ||
		isFloat(a.Type) && isFloat(b.Type) || isText(a.Type) && isText(b.Type)
}

func comparison(a Term, name string, b Term) (Term, error) {
	t, orders := call(name, typeBoolean, a, b), name != "eq" && name != "ne" && name != "distinct"
	switch text := isText(a.Type) || a.Type == typeChar; {
	case !sameClass(a, b) || a.Type == TypeCitext:
		return t, fmt.Errorf("it compares %s with %s", a.name(), b.name())
	case orders && (a.enum || b.enum):
		return t, fmt.Errorf("it depends on the order of %s", a.Type)
	case text && t.collation != nil && !t.collation.Deterministic, text && orders && (t.collation == nil || !t.collation.ByteOrder):
		return t, errors.New("it depends on the collation of text")
	}
	return t, nil
}

func calculate(a Term, op string, b Term) (Term, error) {
	t := call(calculations[op], a.Type, a, b)
	t.Fails = true
	switch {
	case greatest[a.Type] != 0 && greatest[b.Type] > greatest[a.Type]:
		t.Type = b.Type
		return t.within(b.Type), nil
	case greatest[a.Type] != 0 && greatest[b.Type] != 0:
		return t.within(a.Type), nil
	case a.Type == b.Type && (a.Type == typeNumeric || a.Type == typeDouble) && op != "/" && op != "%":
		return t, nil
	}
	return t, fmt.Errorf("it computes %s %s %s", a.name(), op, b.name())
}

// matchPattern translates LIKE and the operator ~ to a regular expression of Go.
func matchPattern(text Term, op string, pattern Term) (Term, error) {
	if !isText(text.Type) || !isText(pattern.Type) || pattern.constant == nil || text.collation == nil || !text.collation.Deterministic {
		return text, errors.New("it has a pattern that is no constant, or one for more than plain text")
	}
	expression, ok := *pattern.constant, portablePattern.MatchString(*pattern.constant)
	if strings.HasSuffix(op, "~~") {
		expression, ok = likeExpression(expression)
	}
	if _, err := regexp.Compile(expression); !ok || err != nil {
		return text, fmt.Errorf("the grid may read its pattern %.40q otherwise", *pattern.constant)
	}
	t := call("matches", typeBoolean, text, Term{Text: strconv.Quote("(?s)" + expression)})
	if op[0] == '!' {
		t = call("not", typeBoolean, t)
	}
	return t, nil
}

func likeExpression(pattern string) (expression string, ok bool) {
	var b strings.Builder
	escaped := false
	for _, r := range pattern {
		switch {
		case escaped || r != '%' && r != '_' && r != '\\':
			b.WriteString(regexp.QuoteMeta(string(r)))
		case r == '%':
			b.WriteString(".*")
		case r == '_':
			b.WriteString(".")
		}
		escaped = !escaped && r == '\\'
	}
	return "^" + b.String() + "$", !escaped
}

// oneOf returns a call whose value is one of results.
func oneOf(name string, results, args []Term) (Term, error) {
	t := call(name, results[0].Type, args...)
	for _, result := range results {
		if !sameClass(result, results[0]) {
			return t, fmt.Errorf("it chooses between %s and %s", results[0].name(), result.name())
		}
		t.enum = t.enum || result.enum
	}
	return t, nil
}

func callFunction(name string, args []Term) (Term, error) {
	first, types := args[0], make([]string, len(args))
	for i := range args {
		if types[i] = args[i].name(); isText(types[i]) {
			types[i] = typeText
		}
	}
	switch signature := name + "(" + strings.Join(types, ", ") + ")"; signature {
	case "length(text)", "char_length(text)", "character_length(text)", "length(character)", "char_length(character)", "character_length(character)":
		return call("length", typeInteger, first), nil
	case "octet_length(text)", "octet_length(bytea)", "length(bytea)":
		return call("octets", typeInteger, first), nil
	case "btrim(text)", "ltrim(text)", "rtrim(text)":
		return call(name, typeText, first, Term{Text: `" "`}), nil
	case "btrim(text, text)", "ltrim(text, text)", "rtrim(text, text)", "left(text, integer)", "md5(text)", "md5(bytea)":
		return call(name, typeText, args...), nil
	case "lower(text)":
		if first.collation == nil || first.collation.Folding == "" {
			return first, errors.New("it uses lower with a collation whose rules the grid lacks")
		}
		return call(name, typeText, first, Term{Text: strconv.Quote(first.collation.Folding)}), nil
	case "abs(smallint)", "abs(integer)", "abs(bigint)", "abs(numeric)", "abs(double precision)":
		zero, _ := literal("0", first.Type) // it is a number
		negated, err := calculate(zero, "-", first)
		return call("greatest", first.Type, first, negated), err
	case "jsonb_typeof(jsonb)":
		return call("typeof", typeText, first), nil
	default:
		return callPolymorphic(name, signature, args)
	}
}

func callPolymorphic(name, signature string, args []Term) (Term, error) {
	first := args[0]
	isArray := first.field != "" && strings.HasSuffix(first.Type, arraySuffix)
	switch {
	case slices.ContainsFunc(args, func(t Term) bool { return t.Text == "" }):
	case name == "COALESCE":
		return oneOf("coalesce", args, args)
	case name == "GREATEST", name == "LEAST":
		if _, err := comparison(first, "lt", args[len(args)-1]); err != nil || readers[first.Type] == "text" {
			break
		}
		return oneOf(strings.ToLower(name), args, args)
	case name == "num_nulls", name == "num_nonnulls":
		sum := Term{Text: "0"}
		for _, arg := range args {
			counted := []Term{{Text: "1"}, {Text: "0"}}
			if name == "num_nonnulls" {
				slices.Reverse(counted)
			}
			sum = call("add", typeInteger, sum, call("case", typeInteger, arg.isNull(), counted[0], counted[1]))
		}
		return sum, nil
	case name == "cardinality" && isArray:
		return call(name, typeInteger, first), nil
	case name == "array_length" && isArray && args[len(args)-1].Text == "1":
		return call("first_length", typeInteger, first), nil
	}
	return first, fmt.Errorf("it uses the function %s", signature)
}
