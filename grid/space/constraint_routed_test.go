package space

import "testing"

// A routed table needs its level. It takes no write whose unique values an earlier client has reserved, because those have no {tag}.
func TestARoutedTableRefusesTheMarkOfAnEarlierClient(t *testing.T) {
	t.Parallel()
	sp := &entries{def: Definition{
		ID: 2, Name: "seats", Shape: ShapeFields, Routing: "venue", Source: Source{Reader: "r", Number: 1, State: 1},
		Constraints: []Constraint{{Name: "u", Kind: Unique, Fields: []string{"venue"}, number: 5}},
	}}
	if got := sp.def.Level(); got != LevelIndexChecks {
		t.Errorf("it needs level %d", got)
	}
	for mark, want := range map[uint64]Code{sp.def.writeMark(): OK, 5: CodeInvalid, 4 | routedMark: CodeConflict} {
		p := New(0, History{1})
		p.prep.results = make([]Result, 1)
		if got := p.checkMark(sp, &Op{Code: OpWrite, Target: mark}); got != want {
			t.Errorf("the mark %x is answered %v", mark, got)
		}
	}
}
