package waitrule

import (
	"testing"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A write waits exactly if a rule concerns its kind and its fields.
func TestAwaits(t *testing.T) {
	t.Parallel()
	set := Decode([]byte(NewSet([]Rule{
		{Name: "check", Fields: []string{"a", "b"}, On: Inserts | Updates, NullPasses: true},
		{Name: "children", Fields: []string{"code"}, On: Updates | Deletes},
	}).Encoded()))
	fields := func(text string) []byte {
		if text == "" {
			return nil
		}
		value, err := msgp.FromJSON(nil, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
	for _, c := range []struct {
		before, after string
		recreated     bool
		want          string
	}{
		{"", `{"a": 1, "b": 1}`, false, "check"},
		{"", `{"a": null, "b": 1, "code": 1}`, false, ""},
		{"", `{"b": 1}`, false, ""},
		{"", `{"a": 1}`, false, "check"}, // b has a default
		{`{"a": 1, "b": 1}`, `{"a": 1, "b": 2}`, false, "check"},
		{`{"a": 1, "b": 1}`, `{"a": 1, "b": 1, "note": 1}`, false, ""},
		{`{"a": 1, "b": 1}`, `{"a": 1, "b": 1}`, true, "check"},
		{`{"code": 1}`, `{"code": 2}`, false, "children"},
		{`{"code": 1}`, `{"code": 1}`, true, "children"},
		{`{"code": 1}`, "", false, "children"},
		{"", "", false, ""},
	} {
		w := Write{fields(c.before), fields(c.after), c.recreated, func(field string) bool { return field != "b" }}
		if name, waits := set.Awaits(&w); name != c.want || waits != (c.want != "") {
			t.Errorf("%+v waits for %q", c, name)
		}
	}
	only := func(name string) func(string) bool { return func(field string) bool { return field == name } }
	if !set.Concerns(Deletes, nil) || !set.Concerns(Updates, only("b")) || set.Concerns(Updates, only("note")) {
		t.Error("Concerns disagrees with the rules")
	}
}

// Any bytes are a set that keeps them, and has a digest unless it is empty.
func FuzzDecode(f *testing.F) {
	f.Add([]byte(NewSet([]Rule{{Name: "trigger", On: AllWrites}}).Encoded()))
	f.Add([]byte{0, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		s := Decode(b)
		s.Awaits(&Write{After: msgp.AppendMapHeader(nil, 0), NullIfAbsent: func(string) bool { return true }})
		if s.Encoded() != string(b) || (s.Digest() == 0) != s.IsZero() || s.Digest() >= 1<<DigestBits {
			t.Errorf("%q has the digest %d", s.Encoded(), s.Digest())
		}
	})
}
