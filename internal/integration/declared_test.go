package integration_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/grid/space/spacetest"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

var typed = space.Definition{Name: "s", Fields: []space.Field{
	{Path: "i", Type: predicate.Int}, {Path: "f", Type: predicate.Float}, {Path: "b", Type: predicate.Bool},
	{Path: "t", Type: predicate.Time}, {Path: "s", Type: predicate.String}, {Path: "x", Type: predicate.Bytes},
	{Path: "l", Type: predicate.List}, {Path: "m.i", Type: predicate.Int}, {Path: `"a.b"`, Type: predicate.Int},
}}

const refused = "refused"

// stored returns what an object leaves under a key that had nothing, or what an array of
// mutations does.
func stored(t *testing.T, def *space.Definition, key, given string) string {
	t.Helper()
	op := space.Op{Code: space.OpWrite, Kind: space.KindFields, Key: []byte(key)}
	var err error
	if strings.HasPrefix(given, "[") {
		op.Code, op.Flags, op.Value = space.OpChange, space.FlagCreate, msgp.AppendMapHeader(nil, 0)
		op.Mutations, err = form.ParseMutations([]byte(given))
	} else {
		op.Value, err = msgp.FromJSON(nil, []byte(given))
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := declared.Conform(def, &op); errors.Is(err, space.ErrInvalid) {
		return refused
	}
	value, _, code := spacetest.Mutate(op.Kind, op.Value, op.Mutations)
	text, err := msgp.AppendJSON(nil, value)
	if err != nil || code != space.OK || !msgp.IsCanonical(value) {
		t.Fatalf("%s: %x, %v, %v", given, value, code, err)
	}
	return string(text)
}

// A declared field gets a value of its type that says the same, or nothing is written.
func TestConvertedExactlyOrRefused(t *testing.T) {
	for _, tt := range [][2]string{
		{`{"i":null,"other":"1"}`, `{"i":null,"other":"1"}`},
		{`{"b":"true","f":"12.50","i":12.0,"s":7,"x":"a"}`, `{"b":true,"f":12.5,"i":12,"s":"7","x":{"$bytes":"YQ=="}}`},
		{`{"f":3,"i":"18446744073709551615"}`, `{"f":3,"i":18446744073709551615}`},
		{`{"t":"2026-12-24T10:00:00.5+01:00"}`, `{"t":{"$time":"2026-12-24T09:00:00.5Z"}}`},
		{`{"m":{"i":"1"},"a.b":"2"}`, `{"m":{"i":1},"a.b":2}`},
		{`[{"op":"set","path":"m","value":{"i":"1"}},{"op":"add","path":"m.i","value":2.0}]`, `{"m":{"i":3}}`},
		{`[{"op":"set","path":"m","value":null},{"op":"highest","path":"i","value":"4"}]`, `{"i":4,"m":null}`},
		{`[{"op":"add","path":"s","value":1},{"op":"append","path":"x","value":"a"}]`, `{"s":"1","x":{"$bytes":"YQ=="}}`},
		{`[{"op":"push","path":"l","value":1},{"op":"set","path":"l.0","value":"a"}]`, `{"l":["a"]}`},
	} {
		if got := stored(t, &typed, "k", tt[0]); got != tt[1] {
			t.Errorf("%s is %s, want %s", tt[0], got, tt[1])
		}
	}
	for _, given := range []string{
		`{"i":12.5}`, `{"i":"012"}`, `{"i":""}`, `{"i":1e17}`, `{"i":"18446744073709551616"}`, `{"i":"1.00000000000000000001"}`,
		`{"f":"1,5"}`, `{"f":"NaN"}`, `{"f":"1e999"}`, `{"f":"1e-999"}`, `{"f":"12345678901234567.89"}`, `{"b":1}`, `{"s":1.10}`,
		`{"t":false}`, `{"t":"2026-12-24"}`, `{"t":"2026-12-24T09:00:00"}`, `{"t":"2026-12-24T09:00:00.0000000001Z"}`,
		`{"l":"[]"}`, `{"m":1}`, `{"m":{"i":true}}`,
		`[{"op":"add","path":"i","value":0.5}]`, `[{"op":"add","path":"t","value":1}]`, `[{"op":"push","path":"i","value":1}]`,
		`[{"op":"append","path":"i","value":"1"}]`, `[{"op":"set","path":"i.a","value":1}]`, `[{"op":"set","path":"m","value":{"i":"x"}}]`,
	} {
		if got := stored(t, &typed, "k", given); got != refused {
			t.Errorf("%s is taken as %s", given, got)
		}
	}
}

// The key field says the key: it is filled in, or has to agree.
func TestKeyFieldSaysTheKey(t *testing.T) {
	keyed, routed := &space.Definition{Key: "i"}, &space.Definition{Key: "i", Routing: "r", Fields: typed.Fields}
	for _, tt := range []struct {
		def              *space.Definition
		key, given, want string
	}{
		{keyed, "7", `{"i":7}`, `{"i":7}`},
		{keyed, "{t}7", `{"i":7}`, `{"i":7}`},
		{keyed, "7", `{"i":null}`, `{"i":"7"}`},
		{keyed, "{t}7", `{}`, `{"i":"{t}7"}`},
		{keyed, "7", `{"i":8}`, refused},
		{keyed, "7", `{"i":[7]}`, refused},
		{keyed, "7", `[{"op":"unset","path":"i"}]`, refused},
		{routed, "{a}7", `{"r":"a"}`, `{"i":7,"r":"a"}`},
		{routed, "{a}7", `[{"op":"add","path":"n","value":1}]`, `{"i":7,"n":1,"r":"a"}`},
		{routed, "{a}7.0", `{"r":"a"}`, refused},
		{routed, "{b}7", `{"r":"a"}`, refused},
	} {
		if got := stored(t, tt.def, tt.key, tt.given); got != tt.want {
			t.Errorf("%s under %s is %s, want %s", tt.given, tt.key, got, tt.want)
		}
	}
}

// Bytes from anywhere do no harm, and what was made to fit fits.
func FuzzValue(f *testing.F) {
	f.Add([]byte("7"), []byte("\x82\xa1f\xa31.5\xa1m\x81\xa1i\xa12"))
	f.Add([]byte("{"), []byte("\x82\xa1i\xa9"))
	def := typed
	def.Key = "i"
	f.Fuzz(func(t *testing.T, key, value []byte) {
		once, err := declared.Value(&def, key, space.KindFields, value)
		if err != nil {
			return
		}
		if twice, err := declared.Value(&def, key, space.KindFields, once); err != nil || !bytes.Equal(once, twice) {
			t.Errorf("%x, then %x, %v", once, twice, err)
		}
	})
}
