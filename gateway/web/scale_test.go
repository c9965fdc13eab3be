package web

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// Operators change the cluster over HTTP, and are told why when they cannot.
func TestScaleRoutes(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		s := serverOf(t, c, 0)
		for _, x := range []struct {
			request, body string
			status        int
			says          string
		}{
			{"POST /v1/partitions/0/move", `{"group":2}`, 204, ""},
			{"GET /v1/scale", "", 200, `"moved":1`},
			{"DELETE /v1/partitions/1/move", "", 204, ""},
			{"POST /v1/partitions/0/move", `{"group":4}`, 400, "1 to 3"},
			{"PATCH /v1/scale", `{"lost_after":"soon"}`, 400, "90s"},
			{"PATCH /v1/scale", `{"copy_rate":5}`, 400, "1 MiB"},
			{"PATCH /v1/scale", `{"lost_after":"1h"}`, 204, ""},
			{"GET /v1/scale", "", 200, `"lost_after":"1h0m0s"`},
			{"POST /v1/members/m9/leave", "", 404, "m9"},
			{"POST /v1/members/m3/lost", "", 400, "m3 answers"},
			{"DELETE /v1/members/m3", "", 409, "active"},
			{"POST /v1/members/m3/drain", "", 409, "copies_may_shrink"},
			{"POST /v1/members/m3/drain", `{"copies_may_shrink":true}`, 204, ""},
			{"GET /v1/scale", "", 200, `"state":"drained"`},
			{"POST /v1/members/m3/undrain", "", 204, ""},
			{"GET /v1/scale", "", 200, `"name":"m3","state":"active"`},
		} {
			method, path, _ := strings.Cut(x.request, " ")
			c.Await(x.request+" says "+x.says, func() bool {
				w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(x.body))
				r.Header.Set("Content-Type", typeJSON)
				s.ServeHTTP(w, r)
				right := w.Code == x.status && strings.Contains(w.Body.String(), x.says)
				if !right && method != http.MethodGet {
					t.Fatalf("%s: %d %s", x.request, w.Code, w.Body)
				}
				return right
			})
		}
	}, groupstest.PerMember)
}
