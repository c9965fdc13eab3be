package typed

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// sqlType reads the tag options uuid, timeofday and enum, whose argument is the labels.
func (x *layoutField) sqlType(word, argument string) error {
	f := space.Field{Path: strings.TrimSuffix(x.path, x.name) + declared.QuotedStep(x.name), Type: predicate.String, SQL: word}
	if argument != "" || word == "enum" {
		f.SQL += "(" + argument + ")"
	}
	if err := sqltype.Type(f.SQL).Check(); err != nil {
		return x.refuse("write uuid, timeofday, timeofday=3 for milliseconds, or enum=low|medium|high", "%v", err)
	}
	if stored, _ := gocodec.ForField(x.f).Stored(); stored != predicate.String && (word != "uuid" || stored != predicate.Bytes) {
		return x.refuse("it is for a string, or with the option text for a type with MarshalText and UnmarshalText", "the option %s does not apply to %s", word, x.f.Type)
	}
	x.l.decimals = append(x.l.decimals, f)
	return nil
}

// sqlTypeOf returns the SQL type that the option declare gives a field of a form.
func sqlTypeOf(form gocodec.Form) string {
	if form == gocodec.Date {
		return "date"
	}
	return ""
}

// SQLType returns the SQL type of the field to which steps lead, or of the list whose element they name. def may be nil.
func SQLType(def *space.Definition, steps []string) sqltype.Type {
	if def == nil || !private.Space.HasSQLTypes(def) {
		return ""
	}
	path := make([]string, len(steps))
	for i, step := range steps {
		path[i] = declared.QuotedStep(step)
	}
	joined := strings.Join(path, ".")
	if list, element := strings.CutSuffix(joined, ".0"); element && sqltype.Type(private.Space.SQLType(def, list)).Kind() == sqltype.List {
		return sqltype.Type(private.Space.SQLType(def, list)).Element()
	}
	return sqltype.Type(private.Space.SQLType(def, joined))
}

// withSQLTypes returns a binder that goes by the space instead of the Go type for fields whose values the space converts.
func withSQLTypes(def *space.Definition, others constantBinder) constantBinder {
	return func(path []string, op string, a gocodec.Argument) ([][]byte, error) {
		t := SQLType(def, path)
		if op == "contains" {
			t = t.Element()
		}
		if !t.Converts() || t.Kind() == sqltype.Time {
			return others(path, op, a)
		}
		return [][]byte{a.ForSQL(t)}, nil
	}
}

// bindSQLTypes makes a filter, whose arguments are bound, compare the SQL types of a space. def may be nil.
func bindSQLTypes(def *space.Definition, f Filter) Filter {
	if f == nil || def == nil || !private.Space.HasSQLTypes(def) && !private.Space.HasColumns(def) {
		return f
	}
	template, condition, err := f.parts()
	if err == nil {
		template, condition, err = def.BindFilter(template, condition)
	}
	switch {
	case err != nil:
		return failedFilter{err}
	case condition == nil:
		return boundFilter{template: template}
	}
	return boundFilter{template: template, condition: asCondition(condition)}
}

// comparedIn returns the fields of the struct, of which those with an SQL type in a space may be compared with anything.
// The space has checked such a comparison, and may store another form than the struct writes.
func (l *Layout) comparedIn(def *space.Definition) []space.Field {
	if !private.Space.HasSQLTypes(def) {
		return l.fields
	}
	fields := slices.Clone(l.fields)
	for i, f := range fields {
		if private.Space.SQLType(def, f.Path) != "" {
			fields[i].Type = predicate.Any
		}
	}
	return fields
}
