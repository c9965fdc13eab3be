package web_test

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
)

// DELETE keeps the entry if it cannot tell whether the caller wants it back.
func TestDeleteRefusesAnUnknownReturn(t *testing.T) {
	d := open(t, web.Config{})
	const entry = "/v1/spaces/default/entries/a"
	for _, value := range []string{"yes", "on", "2", "representation"} {
		d.want(204, "PUT", entry, `{"n":1}`)
		if r := d.want(400, "DELETE", entry+"?return="+value, ""); !strings.Contains(r.body, "nothing was deleted") {
			t.Errorf("return=%s: %s", value, r.body)
		}
		d.want(200, "GET", entry, "")
	}
	for _, value := range []string{"", "0", "false", "no", "OFF"} {
		d.want(204, "PUT", entry, `{"n":1}`)
		d.want(204, "DELETE", entry+"?return="+value, "")
		d.want(404, "GET", entry, "")
	}
}
