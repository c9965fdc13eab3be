package web_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
)

// A change that one entry refuses, after other partitions have done theirs, tells both. Any
// partition may come first; if that is the refusing one, nothing is changed.
func TestChangeDoneInPart(t *testing.T) {
	d := open(t, web.Config{})
	for i := range 40 {
		d.want(204, "PUT", fmt.Sprint(anEntry, i), `{"n":0}`)
	}
	d.want(204, "PUT", anEntry, `{"n":"never"}`)
	for range 40 {
		r := d.do("POST", "/v1/spaces/default/change", `{"limit":100,"mutations":[{"op":"add","path":"n","value":1}]}`)
		told := strings.Count(r.body, `{"n":1}`)
		if changed := strings.Count(d.want(200, "POST", "/v1/spaces/default/query", `{}`).body, `{"n":1}`); changed != told {
			t.Fatalf("%d are changed: %s", changed, r.body)
		}
		if told > 0 {
			if r.StatusCode != http.StatusMultiStatus || !strings.Contains(r.body, `"error":`) {
				t.Errorf("%d: %s", r.StatusCode, r.body)
			}
			return
		}
	}
	t.Error("nothing was ever changed")
}
