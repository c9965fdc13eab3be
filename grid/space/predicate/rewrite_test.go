package predicate_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A rewritten test holds for any replacement of its constant, and its negation for none.
func TestRewrite(t *testing.T) {
	for _, x := range []struct{ text, want, calls string }{
		{"a = 'x'", "a in ('x', x'78')", "a ="},
		{"a not in ('x', 'y')", "a not in ('x', 'y', x'78', x'79')", "a =, a ="},
		{"a < 'x' and b is null", "(a < 'x' or a < x'78') and b is null", "a <"},
		{"a not prefix 'x'", "a not prefix 'x' or a not prefix x'78'", "a prefix"},
		{"a.b not contains 'x'", "a.b not contains 'x' and a.b not contains x'78'", "a.b contains"},
		{"a * 2 > b or c = d", "a * 2 > b or c = d", "a +, b <"},
	} {
		p, err := predicate.Parse(x.text)
		if err != nil {
			t.Fatal(err)
		}
		var calls []string
		got, err := p.Rewrite(func(path, op string, constant []byte) ([][]byte, error) {
			calls = append(calls, path+" "+op)
			text, _, _ := msgp.ReadString(constant)
			return [][]byte{constant, msgp.AppendBytes(nil, text)}, nil
		})
		want, _ := predicate.Parse(x.want)
		if err != nil || !slices.Equal(got.Append(nil), want.Append(nil)) || strings.Join(calls, ", ") != x.calls {
			t.Errorf("%s becomes %v, %v, after %q", x.text, got, err, calls)
		}
	}
}
