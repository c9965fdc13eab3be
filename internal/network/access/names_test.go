package access

import (
	"strings"
	"testing"
)

func TestValidUserName(t *testing.T) {
	for name, want := range map[string]bool{
		"a": true, "7a_b.c@d-e": true, strings.Repeat("a", 64): true,
		"": false, "_a": false, "a b": false, "aéa": false, "a\n": false, strings.Repeat("a", 65): false,
	} {
		if got := validUserName(name); got != want {
			t.Errorf("validUserName(%q) = %v, want %v", name, got, want)
		}
	}
}

func TestTokenIDChecksTheForm(t *testing.T) {
	token := func(id, secret int) string {
		return tokenPrefix + strings.Repeat("i", id) + "_" + strings.Repeat("S", secret)
	}
	for secret, want := range map[string]string{
		token(8, 24): "iiiiiiii", token(32, 128): strings.Repeat("i", 32),
		token(7, 24): "", token(33, 24): "", token(8, 23): "", token(8, 129): "",
		token(8, 24) + "_a": "", token(8, 24) + "\n": "", strings.TrimPrefix(token(8, 24), tokenPrefix): "",
	} {
		if got, err := TokenID(secret); got != want || (err == nil) != (want != "") {
			t.Errorf("TokenID(%q) = %q, %v, want %q", secret, got, err, want)
		}
	}
}
