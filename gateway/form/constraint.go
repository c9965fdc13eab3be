package form

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Constraint is the JSON representation of a constraint.
type Constraint struct {
	Name string `json:"name,omitempty"` // default: as PostgreSQL would name it
	// Rule is written as in SQL: see ParseConstraint.
	Rule string `json:"rule"`
	// Unverified is set in a description while the entries that are older than the constraint are being checked,
	// or names one that breaks it.
	Unverified string `json:"unverified,omitempty"`
}

const constraintForms = "write unique (a, b) [nulls not distinct] [where CONDITION], foreign key (a) references SPACE [(b)] " +
	"[on delete cascade | set null], check (CONDITION), not null (a) or length (a) <= 40"

// fieldList matches names in parentheses. A name with other characters is in double quotes.
const fieldList = `\s*\(((?:"(?:[^"]|"")*"|[^"()])*)\)`

var (
	namedRule      = regexp.MustCompile(`(?s)^\s*([\w.$-]+)\s*:(.*)$`)
	uniqueRule     = regexp.MustCompile(`(?is)^unique` + fieldList + `(\s+nulls\s+not\s+distinct)?(?:\s+where\s+(.+))?$`)
	foreignKeyRule = regexp.MustCompile(`(?i)^foreign\s+key` + fieldList + `\s*references\s+([\w.-]+)(?:` + fieldList + `)?` +
		`(?:\s+on\s+delete\s+(cascade|set\s+null|no\s+action|restrict))?$`)
	checkRule   = regexp.MustCompile(`(?is)^check\s*\((.+)\)$`)
	notNullRule = regexp.MustCompile(`(?i)^not\s+null` + fieldList + `$`)
	lengthRule  = regexp.MustCompile(`(?i)^length` + fieldList + `\s*<=\s*(\d{1,9})$`)
	fieldName   = regexp.MustCompile(`"(?:[^"]|"")*"|[^,\s]+`)
	plainName   = regexp.MustCompile(`^[\w$-]+$`)
)

// ParseConstraint reads a constraint of a space, which may begin with its name and a colon:
//
//	unique (a, b) [nulls not distinct] [where CONDITION]
//	foreign key (a) references SPACE [(b)] [on delete cascade | set null]
//	check (CONDITION)
//	not null (a)
//	length (a) <= 40
//
// A check needs a name. The error is a *space.Error of CodeInvalid.
func ParseConstraint(spaceName, text string) (space.Constraint, error) {
	c := Constraint{Rule: text}
	if m := namedRule.FindStringSubmatch(text); m != nil {
		c = Constraint{Name: m[1], Rule: m[2]}
	}
	return c.parse(spaceName)
}

func (c *Constraint) parse(spaceName string) (space.Constraint, error) {
	out, suffix := parseRule(strings.TrimSpace(c.Rule))
	out.Name = c.Name
	switch {
	case out.Kind == 0:
		return out, refuse(constraintForms, "%q is no constraint", c.Rule)
	case out.Name == "" && out.Kind == space.Check:
		return out, refuse("name it, as in 'qty_positive: check (qty > 0)'", "the check %q has no name", out.Condition)
	case out.Name == "":
		out.Name = spaceName + "_" + strings.Join(out.Fields, "_") + suffix
	}
	return out, nil
}

// parseRule returns a constraint without its name, and the end of its default name. Its kind is 0 if the text is none.
func parseRule(text string) (c space.Constraint, suffix string) {
	if m := uniqueRule.FindStringSubmatch(text); m != nil {
		return space.Constraint{Kind: space.Unique, Fields: fieldNames(m[1]), NullsEqual: m[2] != "", Condition: m[3]}, "_key"
	}
	if m := foreignKeyRule.FindStringSubmatch(text); m != nil {
		actions := map[string]space.DeleteAction{"cas": space.Cascade, "set": space.SetNull}
		action := actions[strings.ToLower(m[4][:min(len(m[4]), 3)])]
		return space.Constraint{Kind: space.ForeignKey, Fields: fieldNames(m[1]), Parent: m[2], ParentFields: fieldNames(m[3]), OnDelete: action}, "_fkey"
	}
	if m := checkRule.FindStringSubmatch(text); m != nil {
		return space.Constraint{Kind: space.Check, Condition: strings.TrimSpace(m[1])}, ""
	}
	if m := notNullRule.FindStringSubmatch(text); m != nil {
		return space.Constraint{Kind: space.NotNull, Fields: fieldNames(m[1])}, "_not_null"
	}
	if m := lengthRule.FindStringSubmatch(text); m != nil {
		length, _ := strconv.Atoi(m[2]) // the pattern admits only what fits
		return space.Constraint{Kind: space.MaxLength, Fields: fieldNames(m[1]), Length: length}, "_length"
	}
	return c, ""
}

func fieldNames(list string) []string {
	names := fieldName.FindAllString(list, -1)
	for i, name := range names {
		if len(name) > 1 && name[0] == '"' {
			names[i] = strings.ReplaceAll(name[1:len(name)-1], `""`, `"`)
		}
	}
	return names
}

// ConstraintsOf returns the constraints of a space, without the foreign keys of others that refer to it.
func ConstraintsOf(d *space.Definition) (list []Constraint) {
	for i := range d.Constraints {
		c := &d.Constraints[i]
		if c.Kind == space.Referenced {
			continue
		}
		out := Constraint{Name: c.Name, Rule: ruleText(c), Unverified: c.Violation}
		if !c.Verified && c.Violation == "" {
			out.Unverified = "the stored entries are being checked"
		}
		list = append(list, out)
	}
	return list
}

// ruleText is the inverse of parseRule.
func ruleText(c *space.Constraint) string {
	optional := func(present bool, text string) string {
		if !present {
			return ""
		}
		return text
	}
	switch c.Kind {
	case space.Unique:
		return "unique " + namesText(c.Fields) + optional(c.NullsEqual, " nulls not distinct") + optional(c.Condition != "", " where "+c.Condition)
	case space.ForeignKey:
		return "foreign key " + namesText(c.Fields) + " references " + c.Parent + optional(len(c.ParentFields) > 0, " "+namesText(c.ParentFields)) +
			optional(c.OnDelete != space.NoAction, " on delete "+strings.ReplaceAll(c.OnDelete.String(), "-", " "))
	case space.NotNull:
		return "not null " + namesText(c.Fields)
	case space.MaxLength:
		return fmt.Sprintf("length %s <= %d", namesText(c.Fields), c.Length)
	default:
		return "check (" + c.Condition + ")"
	}
}

func namesText(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = name
		if !plainName.MatchString(name) {
			quoted[i] = `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
		}
	}
	return "(" + strings.Join(quoted, ", ") + ")"
}

// ParseConstraints converts the constraints of a space. The error is as of ParseConstraint.
func ParseConstraints(spaceName string, list []Constraint) (out []space.Constraint, err error) {
	for i := range list {
		c, err := list[i].parse(spaceName)
		if err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	return out, nil
}
