package tail

import (
	"fmt"
	"testing"
	"time"
)

// Everything that takes access away counts as a revocation, and a token that has merely expired does not.
func TestCompareUsers(t *testing.T) {
	revoked, granted, err := compareUsers(
		`{"users":{"ann":{"rules":["read:a","read:b"],"password":"x"},"bob":{"rules":[]},"cy":{"rules":[]}},
		"tokens":{"t1":{"user":"ann"},"t2":{"user":"ann","expires":"2001-01-01T00:00:00Z"}}}`,
		`{"users":{"ann":{"rules":["read:b","read:c"],"password":"y"},"bob":{"rules":[],"disabled":true},"di":{"rules":[]}},"tokens":{}}`,
		time.Unix(2e9, 0))
	const want = "[{ann  read:a rule removed} {cy   user removed} {ann t1  token removed} {ann   password changed} {bob   user disabled}] " +
		"[{ann  read:c rule added} {di   user added}] <nil>"
	if got := fmt.Sprint(revoked, granted, err); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
