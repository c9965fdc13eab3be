package web_test

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
)

// flagValues are values of a boolean query parameter, and whether they set it.
var flagValues = map[string]bool{"1": true, "true": true, "True": true, "0": false, "false": false, "": false, "no": false}

// The parameters of entries and queries accept the same values.
func TestBooleanParameters(t *testing.T) {
	d := open(t, web.Config{})
	const entry = "/v1/spaces/default/entries/a"
	for value, want := range flagValues {
		d.want(204, "PUT", entry, `{"n":1}`)
		streamed := d.want(200, "POST", "/v1/spaces/default/query?stream="+value, `{}`)
		deleted := d.do("DELETE", entry+"?return="+value, "")
		patched := d.do("PATCH", entry+"?create="+value, `[{"op":"add","field":"n","value":1}]`)
		for name, got := range map[string]bool{
			"stream": strings.HasPrefix(streamed.body, `{"key":"a"`),
			"return": deleted.body == `{"n":1}`+"\n",
			"create": patched.body == `{"n":1}`+"\n",
		} {
			if got != want {
				t.Errorf("%s=%s has an effect: %t, want %t", name, value, got, want)
			}
		}
	}
}
