package predicate

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

func fieldsFromJSON(t *testing.T, text string) []byte {
	t.Helper()
	b, err := msgp.FromJSON(nil, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Patterns and any() find parts of texts and elements of lists. They survive text and encoding, do not
// allocate, and are marked as extended. Conditions of earlier releases keep their results and encoding.
func TestPatternsAndElements(t *testing.T) {
	fields := fieldsFromJSON(t, `{"note":"Größe 100% World","ilike":1,"any":2,"tags":["Red","b"],"none":[],
		"items":[{"sku":"a","n":5},{"sku":"b","n":1,"parts":[{"id":7}]}]}`)
	for _, c := range []struct {
		text           string
		want, extended bool
	}{
		{`note like '%World'`, true, true},
		{`note like '%world'`, false, true},
		{`note ilike 'GRÖ_E%world'`, true, true},
		{`note not ilike '%WORLD%'`, false, true},
		{`note like '%0\%%'`, true, true},
		{`note like '%1\%%'`, false, true},
		{`any like '%' or any not like '%x'`, false, true},
		{`any(items, sku = 'b')`, true, true},
		{`any(items, sku = 'b' and n > 1)`, false, true},
		{`any(items, n between 2 and 4)`, false, true},
		{`not any(items, sku = 'c') and not any(none, _ = 1)`, true, true},
		{`any(absent, _ = 1) or not any(absent, _ = 1) or not any(note, _ = 1)`, false, true},
		{`ANY(tags, _ ilike 'red')`, true, true},
		{`any(items, any(parts, id = 7))`, true, true},
		{`note like 'Gr%' and ilike = 1 and any = 2`, true, false},
		{`note contains 'World' or items.sku = 'b' or items."0".sku = 'a'`, false, false},
	} {
		p, err := Parse(c.text)
		if err != nil {
			t.Errorf("%s: %v", c.text, err)
			continue
		}
		encoded := p.Append(nil)
		if p.Match(fields) != c.want || Extended(encoded) != c.extended || memorytest.Allocations(0, 1, func() { p.Match(fields) }) > 0 {
			t.Errorf("%s: matches %t, extended %t, or it allocates", c.text, p.Match(fields), Extended(encoded))
		}
		if again, err := Parse(p.String()); err != nil || !bytes.Equal(again.Append(nil), encoded) {
			t.Errorf("%s is written as %s: %v", c.text, p, err)
		}
		if decoded, err := Decode(encoded); err != nil || decoded.String() != p.String() {
			t.Errorf("%s is decoded as %v: %v", c.text, decoded, err)
		}
	}
}

// A pattern matches what the equivalent regular expression matches.
func TestPatternsAgreeWithRegexp(t *testing.T) {
	translate := strings.NewReplacer(`\%`, "%", "%", ".*", "_", ".")
	rapid.Check(t, func(t *rapid.T) {
		pattern := strings.Join(rapid.SliceOfN(rapid.SampledFrom([]string{"a", "é", "%", "_", `\%`}), 0, 5).Draw(t, "pattern"), "")
		exact, folded := regexp.MustCompile("^"+translate.Replace(pattern)+"$"), regexp.MustCompile("(?i)^"+translate.Replace(pattern)+"$")
		for _, text := range rapid.SliceOfN(rapid.StringOfN(rapid.RuneFrom([]rune("aéÉ%")), 0, 5, -1), 10, 10).Draw(t, "texts") {
			if matchPattern([]byte(text), []byte(pattern), false) != exact.MatchString(text) || matchPattern([]byte(text), []byte(pattern), true) != folded.MatchString(text) {
				t.Fatalf("%q and %q", pattern, text)
			}
		}
	})
}

// With a default, an entry that lacks the field matches exactly if it would with that value.
func TestDefaultStandsInForAnAbsentField(t *testing.T) {
	for _, text := range []string{
		`n = 0`, `n <> 0`, `n > 0`, `not n > 0`, `n in (0, 1)`, `n not in (1, 2)`, `m - n >= 3`, `m + n in (3, 4)`, `n < m`, `m > n * 2`,
		`m / n > 0`, `m = 1 or n <= 0`, `list contains n`, `list not contains n`, `n prefix 'a'`,
	} {
		p, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		withDefault, err := p.Default("n", msgp.AppendInt(nil, 0))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Decode(withDefault.Append(nil)); err != nil {
			t.Errorf("%s: %v", withDefault, err)
		}
		for given, meant := range map[string]string{``: `,"n":0`, `,"n":null`: `,"n":0`, `,"n":1`: `,"n":1`} {
			if withDefault.Match(fieldsFromJSON(t, `{"m":3,"list":[0]`+given+`}`)) != p.Match(fieldsFromJSON(t, `{"m":3,"list":[0]`+meant+`}`)) {
				t.Errorf("%s became %s, which differs for %q", text, withDefault, given)
			}
		}
	}
}
