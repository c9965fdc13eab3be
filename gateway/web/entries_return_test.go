package web_test

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
)

// DELETE answers with the entry unless the caller clearly does not want it back.
func TestDeleteWithAnUnknownReturn(t *testing.T) {
	d := open(t, web.Config{})
	const entry = "/v1/spaces/default/entries/a"
	for _, value := range []string{"yes", "on", "2", "representation"} {
		d.want(204, "PUT", entry, `{"n":1}`)
		if r := d.want(200, "DELETE", entry+"?return="+value, ""); !strings.Contains(r.body, `"n":1`) {
			t.Errorf("return=%s: %s", value, r.body)
		}
		d.want(404, "GET", entry, "")
	}
	for _, value := range []string{"", "0", "false", "no", "OFF"} {
		d.want(204, "PUT", entry, `{"n":1}`)
		d.want(204, "DELETE", entry+"?return="+value, "")
		d.want(404, "GET", entry, "")
	}
}
