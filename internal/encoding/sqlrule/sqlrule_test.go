package sqlrule_test

import (
	"reflect"
	"strings"
	"testing"
	"unicode"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
)

// The encoding is part of a space's definition on disk, so these bytes must not change.
const encoded = "\x01\x00\x06int4[]\x01\x01a" + "\x02\x01c\x0egt(int($1), 0)\x01\x01b"

// A set keeps its rules, and Decode refuses one that is cut off.
func TestEncoding(t *testing.T) {
	rules := []sqlrule.Rule{{Kind: sqlrule.Value, Fields: []string{"a"}, Text: "int4[]"}, {Kind: sqlrule.Check, Name: "c", Fields: []string{"b"}, Text: "gt(int($1), 0)"}}
	set, err := sqlrule.NewSet(rules)
	if err != nil || set.Encoded() != encoded || !reflect.DeepEqual(set.List(), rules) {
		t.Errorf("encoded as %q, with %+v, %v", set.Encoded(), set.List(), err)
	}
	for _, b := range []string{"", encoded[:1], encoded[:5], encoded[:len(encoded)-1]} {
		if _, ok := sqlrule.Decode([]byte(b)); ok {
			t.Errorf("%q was accepted", b)
		}
	}
}

// A folding has the letters in which a server differs from Unicode, and there is none for one that looks at neighbours or adds letters.
func TestFolding(t *testing.T) {
	lower := func(r rune) rune {
		if r > unicode.MaxLatin1 && r != 'İ' {
			return r
		}
		return unicode.TurkishCase.ToLower(r)
	}
	ascii := strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return unicode.ToLower(r)
		}
		return r
	}, sqlrule.Sample())
	for lowered, want := range map[string]string{
		ascii: "ascii", strings.ReplaceAll(ascii, "hijklmnopqrstuvwxyz[", "hıjklmnopqrstuvwxyz["): "ascii 49-49:232",
		strings.Replace(ascii, "aΣ ", "aς ", 1): "", strings.Replace(ascii, "İ", "i\u0307", 1): "", strings.Map(lower, sqlrule.Sample()): "",
	} {
		if got := sqlrule.Folding(lowered); got != want {
			t.Errorf("got %.100q, want %q", got, want)
		}
	}
}

// No set, condition or entry makes the package panic.
func FuzzRules(f *testing.F) {
	f.Add([]byte(encoded), `by coalesce(lower(text($1), "unicode 49-49:232"), ""); if matches(text($1), "a")`, "1:2", `{"a":"{{1},{2}}","b":0}`)
	f.Add([]byte("\x04\x01k\x0fint4 timestamp\x02\x01a\x01b\x03\x01i\x0centry(0, $1)\x01\x01a"), "by $1; where a = 1", `1:2024-01-02T03\:04\:05Z`, `{"a":{"$json":"[1]"}}`)
	f.Fuzz(func(_ *testing.T, b []byte, condition, key, document string) {
		fields, err := msgp.FromJSON(nil, []byte(document))
		if err != nil {
			return
		}
		set, _ := sqlrule.Decode(b)
		if checker, err := set.Checker(); err == nil {
			checker.Violation([]byte(key), nil, fields)
		}
		if unique, _, _ := sqlrule.CutUniqueKey(condition, 1); unique != nil && unique.Applies([]string{"a"}, fields) {
			unique.Candidates(0, unique.Compared(0, msgp.AppendString(nil, key)), 256)
		}
	})
}
