package strictjson_test

import (
	"encoding/json"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/internal/strictjson"
)

var listBound = &strictjson.Bound{Members: map[string]*strictjson.Bound{
	"list": {Elements: 2, Each: &strictjson.Bound{Members: map[string]*strictjson.Bound{"inner": {Elements: 1}}}},
	"deep": {Values: 4},
}}

var boundCases = map[string]string{
	`{"list":[1,2]}`:                    "",
	`{"list":[1,2,3]}`:                  "list has more than 2 elements",
	`{"list":[1,2,3`:                    "list has more than 2 elements",
	`{  "LI\u017ft" : [ {} , [] , 0 ]}`: "list has more than 2 elements",
	`{"list":["],[,\"",",\\"]}`:         "",
	`{"list":[],"list":[{},{},{}]}`:     "list has more than 2 elements",
	`{"other":{"list":[1,2,3]}}`:        "",
	`{"x":[[{"]":1}]],"list":[1,2,3]}`:  "list has more than 2 elements",
	`{"list":[{"inner":[1,2]}]}`:        "inner has more than 1 elements",
	`{"deep":{"a":[1,"b"]}}`:            "",
	`{"deep":{"a":[1,"b",{}]}}`:         "deep holds more than 4 values",
	`{"list":"`:                         "",
	``:                                  "",
}

// A bound finds the first element past a limit, however the text is spelled.
func TestBound(t *testing.T) {
	for text, want := range boundCases {
		if got := listBound.Exceeded("the text", []byte(text)); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

// Text that passes a bound never decodes to a longer list.
func FuzzBound(f *testing.F) {
	for text := range boundCases {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var v struct {
			List []json.RawMessage `json:"list"`
		}
		if listBound.Exceeded("the text", text) == "" && json.Unmarshal(text, &v) == nil && len(v.List) > 2 {
			t.Errorf("%d elements have passed", len(v.List))
		}
	})
}
