package space

import (
	"bytes"
	"testing"
)

// A change has the union of the labels of the operations that succeeded on its entry, and an origin only
// if they agree. A command without labels makes changes without numbered fields.
func TestLabelsReachChanges(t *testing.T) {
	p := New(0, History{1})
	for _, c := range []Command{LevelCommand(NewestLevel), DefineCommand(&Definition{ID: 1, Name: "s", Shape: ShapeAny})} {
		p.Apply(1, &c)
	}
	write := func(mode Mode, label *Label) Op {
		return Op{Code: OpWrite, Mode: mode, Space: 1, Key: []byte("k"), Value: []byte("v"), Label: label}
	}
	for i, test := range []struct {
		ops  []Op
		want Label
	}{
		{[]Op{write(ModeUpsert, nil)}, Label{Events: 1}},
		{[]Op{write(ModeUpsert, &Label{2, 7}), write(ModeInsert, &Label{4, 8}), write(ModeUpdate, &Label{8, 7})}, Label{10, 7}},
		{[]Op{write(ModeUpsert, nil), write(ModeUpsert, &Label{2, 7})}, Label{Events: 3}},
	} {
		before := p.Changelog().Last()
		p.ApplyBytes(1, (&Command{Independent: true, Ops: test.ops}).Append(nil))
		changes, err := p.Changelog().Read(nil, before, 1<<20)
		if err != nil || len(changes) != 1 || changes[0].Label() != test.want || (i == 0) != (changes[0].Extra == nil) {
			t.Errorf("command %d: %+v, %v", i, changes, err)
		}
	}
}

// A prepared transaction keeps its labels in a snapshot, so that every replica makes the same changes.
func TestPreparedLabelsAreStored(t *testing.T) {
	txn := &preparedTxn{id: TxnID{1, 1}, keys: []preparedKey{{key: []byte("k"), claim: 3, label: &Label{2, 7}}, {key: []byte("l")}}}
	d := decoder{b: txn.append(nil)}
	if got := d.preparedTxn(); !d.done() || *got.keys[0].label != (Label{2, 7}) || !bytes.Equal(got.append(nil), txn.append(nil)) {
		t.Errorf("%+v", got)
	}
}
