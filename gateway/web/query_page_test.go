package web_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
)

// A query with an order or a cursor returns every entry once and shows leases, also if the size limit of a
// response ends its pages early.
func TestQueryPages(t *testing.T) {
	d := open(t, web.Config{Limits: web.Limits{QueryBytes: 100}})
	for i := range 5 {
		d.want(204, "PUT", fmt.Sprintf("/v1/spaces/default/entries/%d?lease=1h", i), fmt.Sprintf(`{"n":%d}`, i))
	}
	for _, order := range []string{"-n", ""} {
		keys, after := "", ""
		for more := true; more && len(keys) < 9; {
			var page struct {
				Entries []struct {
					Key   string `json:"key"`
					Lease int    `json:"lease_ms"`
				} `json:"entries"`
				More bool   `json:"more"`
				Next string `json:"next"`
			}
			d.want(200, "POST", "/v1/spaces/default/query", fmt.Sprintf(`{"order_by":%q,"after":%q,"limit":4}`, order, after)).decode(t, &page)
			for _, e := range page.Entries {
				if keys += e.Key; e.Lease < 3_000_000 || e.Lease > 3_600_000 || len(page.Entries) > 2 {
					t.Errorf("%+v", page)
				}
			}
			more, after = page.More, page.Next
		}
		if len(keys) != 5 || order != "" && keys != "43210" {
			t.Errorf("by %q: %s", order, keys)
		}
	}
	d.refused("INVALID", "POST", "/v1/spaces/default/query", `{"after":"0:0"}`)
	d.refused("INVALID", "POST", "/v1/spaces/default/take", `{"order_by":"n"}`)
}

// A response warns of parameters that were ignored, and says what to write for a condition that cannot match.
func TestQueriesWarn(t *testing.T) {
	d := open(t, web.Config{})
	d.want(204, "PUT", "/v1/spaces/default/entries/a?lease=1h", `{"note":"hello world","items":[{"sku":"b"}]}`)
	for _, c := range []struct{ method, path, body, want string }{
		{"GET", "page?where=n%3D1&limit=5", "", `"warning":"ignored in the URL: where;`},
		{"GET", "page", "", `"lease_ms":`},
		{"POST", "query?order_by=n", `{}`, `"warning":"ignored in the URL: order_by;`},
		{"POST", "query?stream=1&limit=1", `{}`, `"warning":"ignored in the URL: limit;`},
		{"POST", "query", `{"where":"note contains 'world'"}`, `like '%part%'`},
		{"POST", "query", `{"where":"items.sku = 'b'"}`, `any(list`},
		{"POST", "query", `{"order_by":"-ntoe"}`, `no match has the field`},
		{"POST", "query", `{"where":"items contains 1"}`, `"more":false}`},
	} {
		if r := d.want(200, c.method, "/v1/spaces/default/"+c.path, c.body); !strings.Contains(r.body, c.want) {
			t.Errorf("%s %s: %s", c.path, c.body, r.body)
		}
	}
}
