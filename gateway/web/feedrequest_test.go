package web

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// The boolean parameters of a feed accept the same values. The last one counts, and only consistent
// refuses one that is invalid.
func TestFeedFlags(t *testing.T) {
	for _, name := range []string{"before", "claims", "elements", "consistent"} {
		for value, want := range map[string]bool{"1": true, "true": true, "0": false, "false": false, "no": false, "0&" + name + "=true": true} {
			var req feedRequest
			err := req.query(httptest.NewRequest(http.MethodGet, "/v1/changes?"+name+"="+value, http.NoBody))
			got := map[string]bool{"before": req.Before, "claims": req.Claims, "elements": req.Elements, "consistent": req.Consistent}[name]
			refused := name == "consistent" && value == "no"
			if got != want || (err != nil) != refused {
				t.Errorf("%s=%s: set: %t, error: %v; want set: %t, an error: %t", name, value, got, err, want, refused)
			}
		}
	}
}
