package access

import "strings"

const unitIDStart, unitIDEnd = "(unit ", ")/"

// UnitRequestID returns a request id in the scope of a calling unit, which its members and its workers share. No
// user's name begins as it does.
func UnitRequestID(unit, id string) string { return unitIDStart + unit + unitIDEnd + id }

// RunsUnitOf reports whether id is a UnitRequestID of a unit that the rules may run.
func (rules Rules) RunsUnitOf(id string) bool {
	rest, scoped := strings.CutPrefix(id, unitIDStart)
	unit, _, whole := strings.Cut(rest, unitIDEnd)
	return scoped && whole && rules.Allow(Need{Right: Run, Name: unit})
}

// ShareRequestID reports whether the id of a call of a unit's handler means what it does when a member sends it.
// Workers need that, because a job or a retried call of a service moves between them and the members. A rule to
// write AnswerSpace shares all ids, although it reaches no record by itself.
func (rules Rules) ShareRequestID(unit, id string) bool {
	return rules.Allow(Need{Right: Run, Name: unit}) || rules.RunsUnitOf(id) || rules.named(AnswerSpace) >= Write
}
