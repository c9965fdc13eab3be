package space

import (
	"encoding/binary"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
)

// A reader's space also has the rules of its table that no Constraint and no Limit can say. They are in a numbered field of
// their own, so an earlier client can still write, and the partition refuses what that client would have.

const (
	// fieldRules is the numbered field of a definition that has Source.rules.
	fieldRules = 61
	// levelRules lets a reader's space have such rules, and unique constraints on expressions.
	levelRules = LevelIndexChecks
)

// appendRules appends the numbered field for rules, if there are any.
func appendRules(dst []byte, s sqlrule.Set) []byte {
	if s.IsZero() {
		return dst
	}
	return appendString(binary.AppendUvarint(dst, fieldRules), s.Encoded())
}

// readRules reads the value of that field.
func readRules(from *decoder) sqlrule.Set {
	s, ok := sqlrule.Decode(from.b)
	if !ok {
		from.fail()
	}
	from.b = nil
	return s
}

// hasRules reports whether the definition needs levelRules.
func (d *Definition) hasRules() bool {
	return !d.Source.rules.IsZero() || slices.ContainsFunc(d.Constraints, func(c Constraint) bool { return c.Kind == Unique && sqlrule.HasUniqueKey(c.Condition) })
}

// ruleCheck is the entryCheck for the rules of a space.
type ruleCheck struct {
	checker *sqlrule.Checker
	limits  []Limit
}

// ruleChecks returns none in a client that is older than one of the rules. The partition checks them anyway.
func (d *Definition) ruleChecks() entryChecks {
	checker, err := d.Source.rules.Checker()
	if d.Source.rules.IsZero() || err != nil {
		return nil
	}
	return entryChecks{{rules: &ruleCheck{checker, d.Source.Limits.List()}}}
}

// violation leaves a value to the limits if they refuse it too, so that its error has one name at every level.
func (c *ruleCheck) violation(spaceName string, key, before, fields []byte) *Error {
	v := c.checker.Violation(key, before, fields)
	if v == nil {
		return nil
	}
	if detail := exceededLimit(&Definition{Name: spaceName}, c.limits, key, KindFields, fields); detail != "" {
		return explainedError(CodeInvalid, detail)
	}
	if v.Kind == sqlrule.Value {
		v.Name = spaceName + "_" + v.Name + "_type"
	}
	return (&ConstraintError{Space: spaceName, Name: v.Name, Kind: Check}).because("entry %.128q %s", key, v.Problem)
}
