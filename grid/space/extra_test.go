package space_test

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// extra are two numbered fields: 7 with two bytes, 300 with none.
var extra = []byte{7, 2, 'h', 'i', 0xac, 2, 0}

// Numbered fields that this program does not know are read, kept and written again, and what
// does not have any is written as before there were some.
func TestNumberedFieldsAreKept(t *testing.T) {
	def := space.Definition{ID: 3, Name: "s", Indexes: []space.Index{{Name: "i", Fields: []string{"f"}}}, MemoryLimit: 9}
	c := space.Change{Seq: 8, Op: space.Removed, Cause: space.Taken, Space: 3, Key: []byte("k"), Value: []byte{}, Attempts: 2, Txn: space.TxnID{Session: 1, Number: 2}, Apart: true}
	plainDef, plain := space.AppendDefinition(nil, &def), c.Append(nil)
	def.Extra, c.Extra = extra, extra
	encoded := space.AppendDefinition(nil, &def)
	if got, err := space.DecodeDefinition(encoded); err != nil || !reflect.DeepEqual(got, def) || !bytes.Equal(space.AppendDefinition(nil, &got), encoded) {
		t.Errorf("definition: %+v, %v", got, err)
	}
	encoded = c.Append(nil)
	got, rest, err := space.DecodeChange(append(encoded, "rest"...))
	if err != nil || !reflect.DeepEqual(got, c) || string(rest) != "rest" {
		t.Errorf("change: %+v, %v", got, err)
	}
	if bare := c.Bare(); !bytes.Equal(bare.Append(nil), plain) {
		t.Errorf("without them: %+v", bare)
	}
	defined := space.Change{Seq: 9, Op: space.Defined, Space: 3, Value: space.AppendDefinition(nil, &def)}
	if bare := defined.Bare(); !bytes.Equal(bare.Value, plainDef) {
		t.Errorf("the definition without them: %x, want %x", bare.Value, plainDef)
	}
	for name, bad := range map[string][]byte{
		"cut short": extra[:3], "too many": append([]byte{1, 0x81, 0x80, 0x20}, make([]byte, space.MaxWideBytes+1)...),
	} {
		def.Extra, c.Extra = bad, bad
		if _, err := space.DecodeDefinition(space.AppendDefinition(nil, &def)); err == nil || def.Validate() == nil {
			t.Errorf("%s: a definition is taken", name)
		}
		if _, _, err := space.DecodeChange(c.Append(nil)); err == nil {
			t.Errorf("%s: a change is taken", name)
		}
	}
}

// A definition with numbered fields is refused at the first level, as version 0.1.0 refuses
// it, and in force from the level on that allows it.
func TestNumberedFieldsNeedTheirLevel(t *testing.T) {
	p := newPartition(t)
	def := space.Definition{ID: 9, Name: "later", Extra: extra}
	if r := apply(t, p, 1, space.DefineCommand(&def)); r.Code != space.CodeInvalid {
		t.Errorf("at the first level: %v", r.Code)
	}
	apply(t, p, 1, space.LevelCommand(space.LevelFields))
	if r := apply(t, p, 1, space.DefineCommand(&def)); r.Code != space.OK {
		t.Errorf("at its level: %v", r.Code)
	}
	var export bytes.Buffer
	if err := p.Image().Export(&export); err != nil {
		t.Fatal(err)
	}
	again, err := space.Restore(&export)
	if err != nil {
		t.Fatal(err)
	}
	if defs := again.Definitions(); !bytes.Equal(defs[len(defs)-1].Extra, extra) {
		t.Errorf("restored: %+v", defs)
	}
}
