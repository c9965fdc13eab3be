package constraint

import (
	"bytes"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// maxPattern is the longest pattern of the filter language, in bytes.
const maxPattern = 256

// uniqueCondition is the parsed condition of a unique constraint. Either part may be nil.
type uniqueCondition struct {
	key    *sqlrule.UniqueKey
	filter *predicate.Predicate
}

// parseUnique takes a constraint of a valid definition.
func parseUnique(def *space.Definition, u *space.Constraint) (c uniqueCondition) {
	var filter string
	if c.key, filter, _ = sqlrule.CutUniqueKey(u.Condition, len(u.Fields)); filter != "" {
		c.filter, _ = private.Space.ParseCondition(def, filter)
	}
	return c
}

func uniqueConditionOf(def *space.Definition, u *space.Constraint) uniqueCondition {
	if u == nil || u.Condition == "" {
		return uniqueCondition{}
	}
	return conditionsOf(def).partial[u.Name]
}

// comparedValues returns what a unique constraint compares of an entry. It is nil if the entry collides with none.
func comparedValues(def *space.Definition, u *space.Constraint, fields []byte) [][]byte {
	c := uniqueConditionOf(def, u)
	if fields == nil || c.filter != nil && !c.filter.Match(fields) || c.key != nil && !c.key.Applies(u.Fields, fields) {
		return nil
	}
	values, _ := valuesOf(fields, u.Fields)
	for i := 0; c.key != nil && i < len(values); i++ {
		values[i] = c.key.Compared(i, values[i])
	}
	if !u.NullsEqual && slices.ContainsFunc(values, func(v []byte) bool { return msgp.KindOf(v) == msgp.Nil }) {
		return nil
	}
	return values
}

// searchKeyHolder is searchHolder for a constraint on expressions. No filter can say those, so it searches for a few more entries.
func (c *checker) searchKeyHolder(def *space.Definition, u *space.Constraint, values [][]byte, except []byte) (Entry, error) {
	parsed := uniqueConditionOf(def, u)
	tests := make([]*predicate.Predicate, len(values))
	for i, name := range u.Fields {
		var err error
		if tests[i], err = among(name, parsed.key.Candidates(i, values[i], maxPattern)); err != nil {
			return Entry{}, err
		}
	}
	condition, err := allOf(def, parsed.filter, tests)
	if err != nil {
		return Entry{}, err
	}
	found, err := c.tx.Search(def, condition, false)
	reservation := reservationOf(def, u, values)
	for _, e := range found {
		if !bytes.Equal(e.Key, except) && bytes.Equal(Reservation(def, u, e.Fields), reservation) {
			return e, nil
		}
	}
	return Entry{}, err
}

func among(name string, c sqlrule.Candidates) (test *predicate.Predicate, err error) {
	if c.Pattern == "" {
		test, err = equalTo(name, c.Value)
	} else {
		test, err = predicate.Parse(sqltype.AsSimpleLower.String()+`("`+strings.ReplaceAll(name, `"`, `""`)+`") ilike ?`, c.Pattern)
	}
	if err != nil || !c.OrNull {
		return test, err
	}
	null, err := predicate.IsNull(pathOf(name))
	if err != nil {
		return nil, err
	}
	return predicate.Or(test, null)
}
