package transfer

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Every entry comes out of its line as it was; only a key that a field has is left to it.
func TestLineRoundTrip(t *testing.T) {
	fields := func(text string) []byte {
		value, err := msgp.FromJSON(nil, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
	for _, x := range []struct {
		e    grid.Entry
		want string // "" for one that is too long to be shown
	}{
		{grid.Entry{Key: []byte("7"), Kind: grid.Fields, Value: fields(`{"id":7}`)}, `{"id":7}`},
		{grid.Entry{Key: []byte("8"), Kind: grid.Fields, Value: fields(`{"id":7}`)}, `{"$key":"8","$value":{"id":7}}`},
		{grid.Entry{Key: []byte(`a"b`), Kind: grid.Fields, Value: fields(`{}`)}, `{"$key":"a\"b","$value":{}}`},
		{grid.Entry{Key: []byte("k"), Kind: grid.Bytes, Value: []byte(`{"id":"k"}`)}, `{"$key":"k","$value":"{\"id\":\"k\"}"}`},
		{grid.Entry{Key: []byte("\xff"), Kind: grid.Bytes, Value: []byte("\xfe\x00")}, `{"$key":{"$string":"/w=="},"$value":{"$bytes":"/gA="}}`},
		{grid.Entry{Key: []byte("k"), Kind: grid.Bytes}, `{"$key":"k","$value":""}`},
		{
			grid.Entry{Key: []byte("k"), Kind: grid.Fields, Value: fields(`{"$map":[["$bytes","aGk="]]}`)},
			`{"$key":"k","$value":{"$map":[["$bytes","aGk="]]}}`,
		},
		{
			grid.Entry{Key: []byte("k"), Kind: grid.Fields, Value: fields(`{"$key":"x","$value":"y","id":"k"}`)},
			`{"$key":"k","$value":{"id":"k","$key":"x","$value":"y"}}`,
		},
		{grid.Entry{Key: []byte("k"), Kind: grid.Bytes, Value: make([]byte, space.MaxValueBytes)}, ""},
		{grid.Entry{Key: []byte("k"), Kind: grid.Bytes, Value: bytes.Repeat([]byte{0xff}, space.MaxValueBytes)}, ""},
	} {
		text, err := appendLine(nil, "id", &x.e)
		if err != nil || x.want != "" && string(text) != x.want || len(text) > maxRowBytes {
			t.Errorf("%.80s, %v; want %s", text, err, x.want)
			continue
		}
		got, err := parseLine(nil, text)
		if got.key == nil {
			got.key = x.e.Key
		}
		if err != nil || !bytes.Equal(got.key, x.e.Key) || got.kind != x.e.Kind || !bytes.Equal(got.value, x.e.Value) {
			t.Errorf("%.80s became %.80v, %v", text, got, err)
		}
	}
}

// A line with a key may be written by hand; what is no entry is refused.
func TestParseLine(t *testing.T) {
	if l, err := parseLine(nil, []byte(`{ "$value": {"a":1}, "$key": 7 }`)); err != nil || string(l.key) != "7" || l.kind != grid.Fields {
		t.Errorf("%v, %v", l, err)
	}
	if l, err := parseLine(nil, []byte(`{"$key":"a","b":1}`)); err != nil || l.key != nil {
		t.Errorf("an object with a field $key: %v, %v", l, err)
	}
	for _, bad := range []string{`[]`, `{"$key":null,"$value":{}}`, `{"$key":"a","$value":1}`, "{\"$key\":\"a\",\"$value\":\"\xff\"}", `{"$key":"a","$value":{"$bytes":"?"}}`} {
		if l, err := parseLine(nil, []byte(bad)); err == nil || strings.Contains(bad, "$value\":1") && !strings.Contains(err.Error(), lineValue) {
			t.Errorf("%s: %v, %v", bad, l, err)
		}
	}
}
