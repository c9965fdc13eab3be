package space

import (
	"fmt"

	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
)

// Limits of a definition from level 25 on, which hold any table of PostgreSQL. The largest definition is still below MaxValueBytes.
const (
	MaxWideFields      = 1600      // replaces MaxFields
	MaxWideConstraints = 4096      // replaces MaxConstraints
	MaxWideBytes       = 512 << 10 // replaces MaxExtraBytes for the constraints, limits, defaults, types and aliases of a space
)

// levelWide lets a definition be wide: beyond MaxFields, MaxConstraints or MaxExtraBytes. Earlier releases cannot decode one.
const levelWide = LevelIndexChecks

// levelLimits are the limits that levelWide raises.
type levelLimits struct{ fields, constraints, bytes, guards int }

func limitsAt(level Level) levelLimits {
	if level < levelWide {
		return levelLimits{MaxFields, MaxConstraints, MaxExtraBytes, maxGuards}
	}
	return levelLimits{MaxWideFields, MaxWideConstraints, MaxWideBytes, maxWideGuards}
}

// isWide reports whether the definition needs levelWide for its size.
func (d *Definition) isWide() bool {
	return len(d.Fields) > MaxFields || len(d.Constraints) > MaxConstraints || len(d.numberedFields()) > MaxExtraBytes
}

// sizeProblem says which limit the definition exceeds, or returns "".
func (d *Definition) sizeProblem(limits levelLimits) string {
	switch {
	case len(d.Fields) > limits.fields:
		return fmt.Sprintf("at most %d declared fields", limits.fields)
	case len(d.Constraints) > limits.constraints:
		return fmt.Sprintf("at most %d constraints", limits.constraints)
	case len(d.numberedFields()) <= limits.bytes:
		return ""
	case len(d.Aliases) > 0:
		return fmt.Sprintf("at most %d aliases, in %d bytes with its constraints, limits, defaults and types", maxAliases, limits.bytes)
	case len(d.Constraints) > 0, len(d.KeyFields) > 0:
		return fmt.Sprintf("its constraints, limits, defaults and types take more than %d bytes", limits.bytes)
	case d.hasSQLTypes():
		return fmt.Sprintf("its SQL types, limits and defaults take more than %d bytes; declare a long enum as unordered(name)", limits.bytes)
	case d.hasColumns():
		return fmt.Sprintf("its columns, limits and defaults take more than %d bytes", limits.bytes)
	case d.Source.Limits != Limits{}:
		return fmt.Sprintf("its limits and decimal fields take more than %d bytes", limits.bytes)
	case d.Source.columns != columnrule.Table{}:
		return fmt.Sprintf("the defaults of its columns and its decimal fields take more than %d bytes", limits.bytes)
	case d.HasDecimals():
		return fmt.Sprintf("the paths of its decimal fields take more than %d bytes; declare another field too", limits.bytes)
	}
	return fmt.Sprintf("its numbered fields have more than %d bytes", limits.bytes)
}

// validateAt is Validate with the limits of a level.
func (d *Definition) validateAt(level Level) error {
	if level < levelWide && d.isWide() {
		return &Error{
			Code: CodeInvalid, Detail: fmt.Sprintf("space %q: %s", d.Name, d.sizeProblem(limitsAt(level))),
			Hint: fmt.Sprintf("level %d has higher limits: spacegrid upgrade finish", levelWide),
		}
	}
	return d.Validate()
}

// narrowed returns a wide definition as a client of an earlier release can decode it: without its constraints, limits and
// defaults, and if necessary without more. Partitions still check all of those, and refuse a write that needs a client's check.
func (d *Definition) narrowed() Definition {
	n := *d
	n.Source.rules, n.Source.waits = Source{}.rules, Source{}.waits // which that client would ignore
	if !n.isWide() {
		return n
	}
	n.Constraints, n.Source.Limits, n.Source.columns = nil, Limits{}, columnrule.Table{}
	if len(n.Fields) > MaxFields {
		n.Fields = nil
	}
	if n.isWide() {
		n.Fields = n.listedFields()
	}
	if n.isWide() {
		n.Aliases, n.KeyFields, n.Extra, n.Source.counters = nil, nil, nil, Source{}.counters
	}
	return n
}
