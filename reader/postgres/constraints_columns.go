package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgexpr"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// This file decides what the grid knows of a column's value when it is written, and who checks its type and its default. It is pure.

const (
	typeVarchar     = "character varying"
	typeTimestamp   = "timestamp without time zone"
	typeTimestamptz = "timestamp with time zone"

	// defaultOverhead is about what a default takes in a definition, beyond its value and the name of its column.
	defaultOverhead = 8
	// integerDigits is the precision up to which a whole numeric is an integer in the grid.
	integerDigits = 18
	// microseconds is the precision of a timestamp that does not round further.
	microseconds = 6
)

// shortTypes take at most 8 bytes of a row.
var shortTypes = []string{"boolean", "smallint", "integer", "bigint", "real", "double precision", "date", typeTimestamp, typeTimestamptz}

var (
	// These match defaults that neither fail nor are null. No other row has the value of the first.
	randomDefault   = regexp.MustCompile(`^(?:gen_random_uuid|uuidv4|uuidv7|(?:\w+\.)?(?:gen_random_uuid|uuid_generate_v4|uuid_generate_v1|uuid_generate_v1mc))\(\)$`)
	timeDefault     = regexp.MustCompile(`(?i)^\(?` + timePattern + `(?: [-+] '[^']*'::interval\))?$|^\('now'::text\)::(?:date|timestamp[^:]*)$`)
	sequenceDefault = regexp.MustCompile(`^nextval\('[^']*'::regclass\)$`)
)

// columnConstraints returns NOT NULL and the lengths. A rule checks them where it is exact, and otherwise the limits do.
func (t *constrainedTable) columnConstraints() (list []source.Constraint) {
	for i := range t.codec.Table.Columns {
		column := &t.codec.Table.Columns[i]
		facts, inKey, fields := t.columns[column.Name], slices.Contains(t.keyColumns(), column.Name), []string{column.Name}
		var limit space.Limit
		mapped := t.codec.Position(column.Name) >= 0
		if mapped {
			limit = column.Limit(inKey)
		}
		limit.Field = column.Name
		why := cmp.Or(t.beforeInsert, t.whyNotKnown(fields))
		add := func(rule space.Constraint, limited bool, why string) {
			c := source.Constraint{Name: private.Space.ConstraintName(&limit, t.Space, rule.Kind), Kind: rule.Kind.String(), Fields: fields, Limited: limited}
			if why == "" {
				c.Name = cmp.Or(rule.Name, c.Name)
				rule.Name, rule.Fields = c.Name, fields
				c.Rule = &rule
			} else if !limited {
				c.Unchecked = why
			}
			list = append(list, c)
		}
		// A column that the grid never writes keeps what its default has given it.
		filled := column.AlwaysIdentity || !mapped && t.surelyDefaults(column)
		if (column.NotNull || facts.DomainNotNull) && !inKey {
			add(space.Constraint{Name: facts.NotNullName, Kind: space.NotNull}, limit.Rules&space.LimitNotNull != 0 || filled,
				cmp.Or(why, because(column.Default, "a default fills the column")))
		}
		if limit.Rules&space.LimitText != 0 && limit.Max > 0 {
			add(space.Constraint{Kind: space.MaxLength, Length: int(limit.Max)}, true,
				cmp.Or(why, because(facts.Type != typeVarchar || limit.Max > space.MaxValueBytes, "it is not the length of a text")))
		}
	}
	return list
}

// valueConstraints returns one constraint for all types that the grid checks, and one for each other type, default and generated column.
func (t *constrainedTable) valueConstraints() (list []source.Constraint) {
	known := source.Constraint{Name: t.Space + "_types", Kind: kindType, Refinement: source.Refinement{NeedsRules: true}}
	for i := range t.codec.Table.Columns {
		column := &t.codec.Table.Columns[i]
		facts, fields, prefix := t.columns[column.Name], []string{column.Name}, t.Space+"_"+column.Name
		switch rule := column.Type.Rule(); {
		case column.Generated:
			if why := t.whyMayNotGenerate(column); why != "" {
				list = append(list, source.Constraint{Name: prefix + "_generated", Kind: kindGenerated, Fields: fields, Unchecked: why})
			}
		case t.codec.Position(column.Name) < 0:
		case rule == "":
			list = append(list, source.Constraint{
				Name: prefix + "_type", Kind: kindType, Fields: fields, NullPasses: true, Unchecked: "the grid does not know the values of " + column.Type.Name,
			})
		default:
			known.Fields, known.Tests = append(known.Fields, column.Name), append(known.Tests, sqlrule.Rule{Kind: sqlrule.Value, Fields: fields, Text: rule})
			known.Partial = cmp.Or(known.Partial, because(!facts.UTF8 && (facts.Collation != "" || strings.HasPrefix(rule, "json")), "the encoding of the database is not UTF8"))
		}
		if column.Default && !slices.Contains(t.keyColumns(), column.Name) && !t.surelyDefaults(column) {
			list = append(list, source.Constraint{
				Name: prefix + "_default", Kind: kindDefault, Fields: fields, On: source.Inserts, Unchecked: "the grid does not know what the default gives",
			})
		}
	}
	if known.Tests != nil {
		list = append(list, known)
	}
	return list
}

// rowSize returns a constraint for a table whose rows may exceed a page, although the server moves long values out of them.
func (t *constrainedTable) rowSize() []source.Constraint {
	const pageBytes, headerBytes, numberBytes, pointerBytes = 8160, 24, 8, 24
	size := headerBytes + (len(t.columns)+63)/64*8 // with the map of nulls
	for _, c := range t.columns {
		if size += numberBytes; !c.Enum && !slices.Contains(shortTypes, c.Type) {
			size += pointerBytes - numberBytes
		}
	}
	if size <= pageBytes {
		return nil
	}
	return []source.Constraint{{Name: t.Space + "_row_size", Kind: kindSize, Unchecked: "it has so many columns that a row may not fit into a page"}}
}

// surelyDefaults reports whether a column has a default that gives it a value.
func (t *constrainedTable) surelyDefaults(c *pgtable.Column) bool {
	switch facts := t.columns[c.Name]; {
	case !c.Default:
		return false
	case facts.Constant != "":
		return !c.NotNull || !strings.HasPrefix(facts.Constant, "NULL")
	case facts.Type == typeTimestamp, facts.Type == typeTimestamptz, facts.Type == "date":
		return timeDefault.MatchString(facts.Expression)
	case facts.Type == "uuid", facts.Type == "text":
		return randomDefault.MatchString(facts.Expression)
	default: // an identity has no expression
		return facts.Expression == "" || sequenceDefault.MatchString(facts.Expression)
	}
}

// whyMayNotGenerate is empty if the expression of a generated column cannot fail, and gives a value of the column's type.
func (t *constrainedTable) whyMayNotGenerate(c *pgtable.Column) string {
	facts, compiler := t.columns[c.Name], pgexpr.Compiler{Operand: t.anyOperand}
	term, err := compiler.Compile(facts.Expression)
	return because(err != nil || term.Fails || term.Type != facts.Type || facts.Modifier >= 0, "the database computes the column, which may fail")
}

// keyRule returns the rule for a key that is not spelled from fields, or nil if there is none.
func (t *constrainedTable) keyRule(name string) *sqlrule.Rule {
	var types []string
	columns := t.codec.IdentifyingColumns()
	for _, column := range columns {
		rule := t.codec.Table.Column(column).Type.Rule()
		if types = append(types, rule); !sqlrule.InKeys(rule) {
			return nil
		}
	}
	return &sqlrule.Rule{Kind: sqlrule.Key, Name: name, Fields: columns, Text: because(t.Routing != "", sqlrule.TagPrefix) + strings.Join(types, " ")}
}

// filterOperand describes a column for a translation to a filter.
func (t *constrainedTable) filterOperand(name string) (pgexpr.Column, error) {
	facts := t.columns[name]
	column := pgexpr.Column{Field: name, Type: facts.Type, Comparable: filterCompares(&facts), ByteOrder: facts.Bytewise}
	if why := t.whyNotKnown([]string{name}); why != "" {
		return column, errors.New(why)
	}
	return column, nil
}

// ruleOperand describes a column for a translation to a rule. Unlike a filter, that can tell whether a default is still to come.
func (t *constrainedTable) ruleOperand(name string) (pgexpr.Operand, error) {
	if why := t.whyNeverKnown(name); why != "" {
		return pgexpr.Operand{}, errors.New(why)
	}
	if t.whyNoField(name) != "" && t.keyRule("") == nil {
		return pgexpr.Operand{}, fmt.Errorf("the grid cannot tell column %s from a key", name)
	}
	return t.anyOperand(name)
}

// anyOperand describes a column whatever the grid knows of its value.
func (t *constrainedTable) anyOperand(name string) (pgexpr.Operand, error) {
	facts, exists := t.columns[name]
	if !exists {
		return pgexpr.Operand{}, fmt.Errorf("it uses %s, which is no column", name)
	}
	o := pgexpr.Operand{
		Field: name, Type: facts.Type, Enum: facts.Enum,
		Collation: pgexpr.Collation{Deterministic: facts.Deterministic, ByteOrder: facts.Bytewise, Folding: t.foldings[facts.Collation]},
	}
	if facts.Type == "numeric" && representation(&facts) == "" || facts.Collation != "" && !facts.UTF8 {
		o.Type = ""
	}
	return o, nil
}

// whyNotKnown is about the columns whose values an entry may lack when it is written.
func (t *constrainedTable) whyNotKnown(names []string) string {
	for _, name := range names {
		if why := cmp.Or(t.whyNeverKnown(name), t.whyNoField(name), t.whyAwaited(name)); why != "" {
			return why
		}
	}
	return ""
}

// whyNeverKnown is about a column whose row does not get the value of the field.
func (t *constrainedTable) whyNeverKnown(name string) string {
	switch at := t.codec.Position(name); {
	case at < 0:
		return fmt.Sprintf("column %s is not mapped", name)
	case t.followed():
		return ""
	case t.stamped[name] != "":
		return fmt.Sprintf("the trigger %s sets column %s", t.stamped[name], name)
	default:
		return because(t.codec.Columns[at].Generated && !slices.Contains(t.codec.Key, at), fmt.Sprintf("the database computes column %s later", name))
	}
}

func (t *constrainedTable) whyNoField(name string) string {
	return because(slices.Contains(t.codec.SpelledColumns(), name) && !t.codec.KeyIsFields(), fmt.Sprintf("the grid cannot tell column %s from a key", name))
}

// whyAwaited is about a column that the database fills if a write leaves it out.
func (t *constrainedTable) whyAwaited(name string) string {
	at := t.codec.Position(name)
	return because(at >= 0 && !t.followed() && !slices.Contains(t.codec.Key, at) && t.codec.Columns[at].Default && !t.fillsIn(name),
		fmt.Sprintf("the database computes column %s later", name))
}

// fillsIn reports whether a write that leaves out a column gets its default at once. A plain write of a key that is not in
// memory gets none.
func (t *constrainedTable) fillsIn(name string) bool {
	constant := t.columns[name].Constant
	return constant != "" && len(constant) <= maxDefaultBytes/2 && t.Load != loadOnMiss
}

// whyNotEqual is about the columns that may have one value in several forms.
func (t *constrainedTable) whyNotEqual(names []string) string {
	for _, name := range names {
		if representation(new(t.columns[name])) == "" {
			return fmt.Sprintf("equal values of column %s may differ in the grid, because of its type or collation", name)
		}
	}
	return ""
}

// columnsIn returns the columns that expressions may read, or nil if they may read all.
func (t *constrainedTable) columnsIn(expressions ...string) []string {
	text := strings.Join(expressions, " ")
	names := slices.DeleteFunc(pgexpr.Names(text), func(name string) bool { return t.codec.Table.Column(name) == nil })
	if strings.Contains(text, ".*") {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// inputsOf returns the fields that an update must change for the given columns to change, or nil if any update may change them.
func (t *constrainedTable) inputsOf(columns []string) []string {
	inputs := slices.Clone(columns)
	for _, name := range columns {
		if c := t.codec.Table.Column(name); c != nil && c.Generated {
			inputs = append(inputs, t.columnsIn(t.columns[name].Expression)...)
		}
	}
	if slices.ContainsFunc(inputs, func(name string) bool { return t.stamped[name] != "" }) {
		return nil
	}
	return inputs
}

func (t *constrainedTable) defaultsBytes() (n int) {
	for i := range t.codec.Columns {
		if c := &t.codec.Columns[i]; !t.followed() && (c.Default || c.Generated || t.stamped[c.Name] != "" || t.replaced&^source.Deletes != 0) {
			n += len(c.Name) + defaultOverhead + min(len(t.columns[c.Name].Constant), maxDefaultBytes)
		}
	}
	return n
}

// representation returns a name that two columns share if their values are equal exactly when their fields are. It is empty if
// that does not even hold within the column.
func representation(c *pgtable.ColumnFacts) string {
	const header, scaleBits = 4, 0xffff // of the modifier of a numeric
	switch c.Type {
	case "smallint", "integer", "bigint":
		return "integer"
	case "text", typeVarchar:
		return because(c.Deterministic, "text")
	case "character": // without a length, the field keeps the trailing blanks
		return because(c.Deterministic && c.Modifier >= 0, c.Type)
	case "numeric":
		precision, scale := (c.Modifier-header)>>16, (c.Modifier-header)&scaleBits
		if c.Modifier >= 0 && scale == 0 && precision <= integerDigits {
			return "integer"
		}
		return because(c.Modifier < 0 || scale <= precision && precision <= space.MaxDecimalDigits, c.Type) // the table would round others
	case "boolean", "bytea", "uuid", "date", "time without time zone", typeTimestamp, typeTimestamptz:
		return c.Type
	}
	return because(c.Enum, c.Type)
}

// filterCompares reports whether a filter compares the column as SQL does.
func filterCompares(c *pgtable.ColumnFacts) bool {
	switch r := representation(c); r {
	case "", "bytea", "character", "time without time zone":
		return false
	case typeTimestamp, typeTimestamptz:
		return c.Modifier < 0 || c.Modifier == microseconds
	default:
		return r != "text" || c.UTF8
	}
}
