package space

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
)

// A partition checks the constraints that are about one entry. Those that span entries need other partitions, so a
// transaction checks them, and marks its writes: Op.Target is the constraintNumber of the definition that it has used.
// The partition refuses an operation that needs such a check and has no mark, and fails one with an outdated mark as a
// conflict. So no route and no older client can get past a constraint.

const (
	uncheckedDetail = "has constraints that this operation cannot check"
	uncheckedHint   = "nothing was written; write or delete by key, or in a transaction, which needs a client of version 0.7 or later"

	// cannotWaitDetail ends like uncheckedDetail, by which clients recognize both.
	cannotWaitDetail = "waits for its database, which " + uncheckedDetail
	cannotWaitHint   = "nothing was written; a take or a change by a filter and a clear cannot wait for the database: find the entries, then change or delete each by its key"
)

// entryChecks are the constraints of a space that are about one entry, ready for use.
type entryChecks []entryCheck

type entryCheck struct {
	Constraint
	// These are of a Check. typed has the paths whose values have been converted to a declared type.
	holds, broken *predicate.Predicate
	typed         []string
	// counted is set if the condition consists of bounds on counters. A declared bound has nothing else.
	counted *boundCheck
	// rules is set, and nothing else, for the rules of a table.
	rules *ruleCheck
}

// entryChecks parses the conditions of a valid definition, so keep the result.
func (d *Definition) entryChecks() (checks entryChecks) {
	for _, c := range d.Constraints {
		if c.spansEntries() {
			continue
		}
		check := entryCheck{Constraint: c}
		if c.Kind == Check {
			check.holds, _ = d.parseCondition(c.Condition) // Validate has parsed it
			check.broken, _ = predicate.Not(check.holds)
			check.typed = slices.DeleteFunc(check.holds.Paths(), func(path string) bool {
				return !slices.ContainsFunc(d.Fields, func(f Field) bool { return f.Path == path && (f.Type != predicate.Any || f.SQL != "") })
			})
			check.counted = d.boundsIn(c.Condition)
		}
		checks = append(checks, check)
	}
	return slices.Concat(checks, d.boundChecks(), d.ruleChecks())
}

// validateCondition fails if the condition of a constraint does not parse.
func (d *Definition) validateCondition(c *Constraint) (err error) {
	filter := c.Condition
	if c.Kind == Unique {
		_, filter, err = sqlrule.CutUniqueKey(c.Condition, len(c.Fields))
	}
	if err != nil || filter == "" && c.Kind != Check {
		return err
	}
	holds, err := d.parseCondition(filter)
	if err == nil {
		_, err = predicate.Not(holds)
	}
	return err
}

// parseCondition returns the condition of a constraint, bound to the declared fields.
func (d *Definition) parseCondition(text string) (*predicate.Predicate, error) {
	p, err := predicate.Parse(text)
	if err != nil {
		return nil, err
	}
	return d.unmarked().BindCondition(p)
}

// violation returns the error for the first constraint that the fields of an entry break, or nil. It does not
// quote them, because the writer may have no right to read them. before is what they replace, or nil.
func (checks entryChecks) violation(spaceName string, key, before, fields []byte) *Error {
	for i := range checks {
		if rules := checks[i].rules; rules != nil { // they come last
			return rules.violation(spaceName, key, before, fields)
		}
		if problem := checks[i].problem(before, fields); problem != "" {
			return (&ConstraintError{Space: spaceName, Name: checks[i].Name, Kind: checks[i].Kind}).because("entry %.128q %s", key, problem)
		}
	}
	return nil
}

func (c *entryCheck) problem(before, fields []byte) string {
	switch {
	case c.counted != nil && c.holds == nil:
		if c.counted.refuses(before, fields) {
			return "would break the bound " + c.Condition
		}
		return ""
	case c.counted != nil && before != nil && c.broken.Match(before) && !c.counted.refuses(before, fields):
		return "" // SQL has taken the last items, and this write leads back
	case c.Kind == Check:
		return c.conditionUnmet(fields)
	}
	v, present := msgp.Field(fields, c.Fields[0])
	if c.Kind == NotNull && (!present || msgp.KindOf(v) == msgp.Nil) {
		return "has no value in field " + c.Fields[0]
	}
	if c.Kind != MaxLength {
		return ""
	}
	if text := spelling(v); len(text) > c.Length && utf8.RuneCount(text) > c.Length {
		return fmt.Sprintf("has %d characters in field %s, which holds at most %d", utf8.RuneCount(text), c.Fields[0], c.Length)
	}
	return ""
}

// conditionUnmet is problem for a Check. A condition is neither true nor false for a null, which passes as in SQL, and also for a
// value of another type, which SQL would refuse.
func (c *entryCheck) conditionUnmet(fields []byte) string {
	switch {
	case c.holds.Match(fields):
		return ""
	case c.broken.Match(fields):
		return "does not meet the condition " + c.Condition
	}
	err := c.holds.Check(func(path string) (predicate.Type, bool) {
		if slices.Contains(c.typed, path) {
			return predicate.Any, true
		}
		return typeOfValue(fields, path), true
	})
	if mismatch, ok := errors.AsType[*predicate.Error](err); ok {
		return "has a value of another type (" + mismatch.Detail + "); declare the field's type to have it converted"
	}
	return ""
}

// typeOfValue returns the type of the value at a path, and Any for none or null.
func typeOfValue(value []byte, path string) predicate.Type {
	steps, _ := predicate.SplitPath(path) // it is that of a predicate
	for _, step := range steps {
		var found bool
		if value, found = msgp.Field(value, step); !found || msgp.KindOf(value) == msgp.Nil {
			return predicate.Any
		}
	}
	for _, t := range []predicate.Type{predicate.Number, predicate.String, predicate.Bool, predicate.Bytes, predicate.Time, predicate.List} {
		if typeAdmits(t, msgp.KindOf(value)) {
			return t
		}
	}
	return predicate.Map
}

// constraintNumber returns the highest number of the constraints, and 1 if there are none.
func (d *Definition) constraintNumber() uint64 {
	number := uint64(1)
	for i := range d.Constraints {
		number = max(number, d.Constraints[i].number)
	}
	return number
}

// needsTransaction reports whether an operation might break a constraint that spans entries.
func (d *Definition) needsTransaction(o *Op) bool {
	for i := range d.Constraints {
		if c := &d.Constraints[i]; c.spansEntries() && !d.Source.ReadOnly && (c.concerns(o) || d.Source.Number != 0 && o.Code == OpRenew && o.Lease > 0) {
			return true
		}
	}
	return d.mayWait(o)
}

func (c *Constraint) concerns(o *Op) bool {
	switch o.Code {
	case OpTake, OpTakeMatch, OpClear, OpAck:
		return c.Kind == Referenced
	case OpRenew:
		return c.Kind == Referenced && o.Lease > 0
	case OpWrite:
		return c.Kind != Referenced || o.Lease > 0
	case OpChange, OpChangeMatch, OpNack:
		creates := o.Code == OpChange && o.Flags&FlagCreate != 0
		return creates && (c.Kind != Referenced || o.Lease > 0) || slices.ContainsFunc(o.Mutations, c.mentions)
	default:
		return false
	}
}

// mentions reports whether a mutation may change a field of the constraint. It searches the text of the condition,
// which can only find too much.
func (c *Constraint) mentions(m Mutation) bool {
	return slices.Contains(c.Fields, m.Field) || c.Condition != "" && strings.Contains(c.Condition, strings.ReplaceAll(m.Field, `"`, `""`))
}

// unchecked reports whether a partition has refused the operation because it needs a transaction.
func (r *Result) unchecked() bool {
	return r.explained() && strings.HasSuffix(string(r.Entries[0].Value), uncheckedDetail)
}

// checkMark refuses an operation that needs a transaction's check and has not had it.
func (p *Partition) checkMark(sp *entries, o *Op) Code {
	marked := o.Target != 0 && o.Wait == 0 && (o.Code == OpWrite || o.Code == OpTake || o.Code == OpAck)
	switch {
	case !sp.def.needsTransaction(o):
		return OK
	case (o.Code == OpTakeMatch || o.Code == OpChangeMatch || o.Code == OpClear) && sp.def.mayWait(o):
		return p.explain(explainedError(CodeInvalid, fmt.Sprintf("space %q %s", sp.def.Name, cannotWaitDetail)))
	case !marked:
		return p.explain(explainedError(CodeInvalid, fmt.Sprintf("space %q %s", sp.def.Name, uncheckedDetail)))
	case sp.def.outdatedMark(o.Target):
		return CodeConflict
	}
	return p.checkRoutedMark(&sp.def, o.Target)
}

// probeConstraints returns a read that fails with CodeLocked until a partition enforces the constraints of d for every
// write that it has yet to install.
func (d *Definition) probeConstraints() Op {
	return Op{Code: OpReadJobs, Space: d.ID, Mode: ModeUpdate, Match: Seq(d.constraintNumber())}
}

func (o *Op) probesConstraints() bool { return o.Code == OpReadJobs && o.Mode == ModeUpdate }

// prepareProbe answers probeConstraints. A prepared write may have been checked against an earlier definition.
func (p *Partition) prepareProbe(sp *entries, o *Op) Code {
	if sp.def.constraintNumber() < uint64(o.Match) {
		return CodeLocked
	}
	for k, l := range p.txns.locks {
		if k.space == sp.def.ID && l.writer {
			return CodeLocked
		}
	}
	return OK
}

// checkHidden is the part of an OpCheckMatch with a mark that looks at claimed and delayed entries, which searches skip.
func (p *Partition) checkHidden(sp *entries, f *filter) Code {
	hidden := int(sp.hidden.count.Load())
	if hidden == 0 {
		return OK
	}
	if p.prep.checked += hidden; p.prep.checked > maxCheckedTogether {
		return CodeTooLarge
	}
	found := false
	for _, state := range []JobState{JobRunning, JobDelayed} {
		p.Jobs(sp.def.ID, state, 0, func(e Entry) bool {
			if x := p.prep.find(sp, e.Key); x == nil || x.hidden {
				found = found || f.matches(e.Kind, e.Value)
			}
			return !found
		})
	}
	if found {
		return CodeClaimed
	}
	return OK
}

// countMutations returns the Result.Count of an OpChange of fields that succeeds.
func countMutations(fields []byte, ms []Mutation) int {
	if fields == nil {
		fields = emptyValue(KindFields)
	}
	var scratch prepared
	_, count, _ := scratch.mutate(NewestLevel, KindFields, fields, ms)
	return count
}
