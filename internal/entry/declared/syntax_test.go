package declared

import (
	"regexp"
	"testing"

	"pgregory.net/rapid"
)

func TestPlainNumberFollowsItsGrammar(t *testing.T) {
	grammar := regexp.MustCompile(`^-?(0|[1-9]\d{0,39})(\.\d{1,40})?([eE][-+]?\d{1,3})?$`)
	near := rapid.StringMatching(`[-+]?(\d{0,2}|\d{39,41})(\.(\d{0,2}|\d{39,41}))?([eE][-+]{0,2}\d{0,4})?[ .x]?`)
	rapid.Check(t, func(t *rapid.T) {
		for _, text := range rapid.SliceOfN(rapid.OneOf(near, rapid.StringMatching(grammar.String())), 20, 20).Draw(t, "texts") {
			if got, want := plainNumber(text), grammar.MatchString(text); got != want {
				t.Fatalf("plainNumber(%q) = %v, want %v", text, got, want)
			}
		}
	})
}

func TestBelowNanoseconds(t *testing.T) {
	for text, want := range map[string]bool{
		"2026-12-24T09:00:00Z":                   false,
		"2026-12-24T09:00:00.123456789+01:00":    false,
		"2026-12-24T09:00:00.123456789000Z":      false,
		"2026-12-24T09:00:00.1234567891Z":        true,
		"2026-12-24T09:00:00,000000000010-01:00": true,
	} {
		if got := belowNanoseconds(text); got != want {
			t.Errorf("belowNanoseconds(%q) = %v, want %v", text, got, want)
		}
	}
}
