package columnrule_test

import (
	"reflect"
	"testing"

	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
)

// The encoding is part of a space's definition on disk, so these bytes must not change.
const encoded = "\x07" + "\x01a\x01\x01\x05\x00" + "\x01b\x30\x00\x01c"

// A table keeps its version and the columns that have rules.
func TestEncoding(t *testing.T) {
	columns := []columnrule.Column{
		{Field: "a", Rules: columnrule.Computed, Default: []byte{5}},
		{Field: "b", Rules: columnrule.Renamed | columnrule.Forwarded, NewName: "c"},
		{Field: "plain"},
	}
	if got := columnrule.NewTable(7, columns).Encoded(); got != encoded {
		t.Errorf("encoded as %q, want %q", got, encoded)
	}
	table, ok := columnrule.Decode([]byte(encoded))
	if !ok || table.Version() != 7 || !reflect.DeepEqual(table.List(), columns[:2]) {
		t.Errorf("decoded as version %d with %+v, %v", table.Version(), table.List(), ok)
	}
}

// Partitions do not see a column that is only Added, so a write can still unset its field.
func TestListLeavesOutAdded(t *testing.T) {
	table, ok := columnrule.Decode([]byte("\x07\x01a\x40\x00\x00"))
	if !ok || table.List() != nil || !reflect.DeepEqual(table.All(), []columnrule.Column{{Field: "a", Rules: columnrule.Added}}) {
		t.Errorf("decoded as %+v, of which %+v are listed, %v", table.All(), table.List(), ok)
	}
}

// Decode refuses what is cut off, unknown rules, and a default that is not canonical.
func TestDecodeRefusesMalformed(t *testing.T) {
	for _, b := range []string{"", "\x80", encoded[:2], encoded[:3], encoded[:5], encoded[:len(encoded)-1], "\x07\x01a\x80\x00\x00", "\x07\x01a\x01\x02\xcc\x05\x00"} {
		if _, ok := columnrule.Decode([]byte(b)); ok {
			t.Errorf("%q was accepted", b)
		}
	}
}

// What Decode accepts has the same columns when it is encoded again.
func FuzzDecode(f *testing.F) {
	f.Add([]byte(encoded))
	f.Fuzz(func(t *testing.T, b []byte) {
		table, _ := columnrule.Decode(b)
		var want []columnrule.Column
		for _, c := range table.List() {
			if c.Rules != 0 {
				want = append(want, c)
			}
		}
		if got := columnrule.NewTable(table.Version(), want).List(); !reflect.DeepEqual(got, want) {
			t.Errorf("%+v became %+v", want, got)
		}
	})
}
