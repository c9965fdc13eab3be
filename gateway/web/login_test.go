package web

import (
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// A 401 has the challenge of RFC 6750, with an error only if a token was sent.
func TestBearerChallenge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := accesstest.Open(t, grid.Config{})
		d := openSecuredServer(t, g)
		for token, want := range map[string]string{"": `Bearer realm="spacegrid"`, "sgt_a_b": `Bearer realm="spacegrid", error="invalid_token"`} {
			w := d.send(token, http.MethodGet, "http://localhost/v1/spaces", "")
			if got := w.Header().Get("WWW-Authenticate"); w.Code != http.StatusUnauthorized || got != want {
				t.Errorf("token %q: %d with %s, want %s", token, w.Code, got, want)
			}
		}
	})
}
