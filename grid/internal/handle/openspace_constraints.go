package handle

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// missingConstraints returns the constraints that an existing space lacks under any name. A reader's space has those of
// its table instead. If a tag has changed, the old constraint stays for the programs that rely on it.
func (h *Handle) missingConstraints(def, wanted *space.Definition) (missing []space.Constraint) {
	if def.Source.Number != 0 {
		return nil
	}
	for _, c := range wanted.Constraints {
		if slices.ContainsFunc(def.Constraints, func(has space.Constraint) bool { return sameRule(&has, &c) }) {
			continue
		}
		if slices.ContainsFunc(def.Constraints, func(has space.Constraint) bool { return has.Name == c.Name }) {
			former := c.Name
			c.Name = typed.FreeConstraintName(former, slices.Concat(def.Constraints, wanted.Constraints, missing))
			h.warn("grid: a constraint has changed, and the former one still applies; drop it with spacegrid space alter once no program needs it",
				"space", def.Name, "former", former, "new", c.Name)
		}
		missing = append(missing, c)
	}
	return missing
}

func sameRule(a, b *space.Constraint) bool {
	return a.Kind == b.Kind && slices.Equal(a.Fields, b.Fields) && sameCondition(a.Condition, b.Condition) && a.NullsEqual == b.NullsEqual &&
		a.Length == b.Length && a.Parent == b.Parent && a.OnDelete == b.OnDelete
}

// sameCondition ignores the spelling, which a rename changes.
func sameCondition(a, b string) bool {
	p, errA := predicate.Parse(a)
	q, errB := predicate.Parse(b)
	return a == b || errA == nil && errB == nil && p.String() == q.String()
}

// checkKeyFields refuses a struct whose key is spelled from other fields than the space's, where either has several. A
// space without key fields accepts any. A reader's also accepts a single field for the whole key, as it did before it had them.
func checkKeyFields(l *typed.Layout, def *space.Definition) error {
	has, want := private.Space.KeyNames(def), l.KeyNames()
	if has == nil || slices.Equal(has, want) || len(want) == 1 && (len(has) == 1 || def.Source.Number != 0) {
		return nil
	}
	return &control.Error{
		Code: control.CodeSpaceConflict,
		Detail: fmt.Sprintf("the key of space %q is (%s), that of %s is (%s), and it cannot be altered: tag those fields as key, in that order, or copy the entries to a new space",
			def.Name, strings.Join(has, ", "), l.GoType, strings.Join(want, ", ")),
	}
}
