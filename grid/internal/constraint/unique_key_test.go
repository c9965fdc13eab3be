package constraint_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
)

// unreserved is a transaction on one entry that has no reservation yet.
type unreserved struct {
	constraint.Txn
	fields []byte
}

func (unreserved) Holder([]byte) ([]byte, error) { return nil, nil }
func (unreserved) Reserve(_, _ []byte) error     { return nil }

func (u unreserved) Search(_ *space.Definition, condition []byte, _ bool) ([]constraint.Entry, error) {
	p, err := predicate.Decode(condition)
	if err != nil || !p.Match(u.fields) {
		return nil, err
	}
	return []constraint.Entry{{Key: []byte("old"), Fields: u.fields}}, nil
}

// Before a constraint on expressions is verified, a search finds exactly the entries that it takes as equal.
func TestUnverifiedUniqueKey(t *testing.T) {
	condition := sqlrule.UniqueCondition([]string{`lower(text($1), "unicode 49-49:232")`, "coalesce(int($2), 0)"}, "", "gone is null")
	def := &space.Definition{Name: "folded", Shape: space.ShapeFields, Constraints: []space.Constraint{{Name: "u", Kind: space.Unique, Fields: []string{"a", "n"}, Condition: condition}}}
	if err := def.Validate(); err != nil || def.Level() != space.LevelIndexChecks {
		t.Fatalf("level %d, %v", def.Level(), err)
	}
	long := strings.Repeat("ä", 200)
	for pair, equal := range map[[2]string]bool{
		{`"a":"Änn%"`, `"a":"äNN%","n":0`}: true, {`"a":"Ⓐ","n":0`, `"a":"ⓐ"`}: true, {`"a":"I"`, `"a":"ı"`}: true, {`"a":"` + long + `A"`, `"a":"` + long + `a"`}: true,
		{`"a":"I"`, `"a":"i"`}: false, {`"a":"Ⓑ"`, `"a":"ⓐ"`}: false, {`"a":"x","n":1`, `"a":"x"`}: false, {`"a":"x","gone":1`, `"a":"x"`}: false, {`"n":1`, `"n":1`}: false,
	} {
		old, _ := msgp.FromJSON(nil, []byte("{"+pair[0]+"}"))
		written, _ := msgp.FromJSON(nil, []byte("{"+pair[1]+"}"))
		err := constraint.Check(unreserved{fields: old}, []constraint.Change{{Def: def, Key: []byte("new"), After: written}})
		if errors.Is(err, space.ErrDuplicate) != equal || !equal && err != nil {
			t.Errorf("%.30s and %.30s: %v", pair[0], pair[1], err)
		}
	}
}
