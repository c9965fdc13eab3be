package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

const addOne = `[{"op":"add","path":"n","value":1}]`

// withID sends a request such as "PUT /default/entries/a", and returns its status, ETag and body.
func (d securedServer) withID(token, id, request, body string) string {
	method, path, _ := strings.Cut(request, " ")
	r, w := httptest.NewRequest(method, "http://localhost/v1/spaces"+path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header = http.Header{"Authorization": {"Bearer " + token}, "Idempotency-Key": {id}}
	d.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", w.Header().Get("ETag"), " ", w.Body)
}

func wantPart(t *testing.T, got, part string) {
	t.Helper()
	if !strings.Contains(got, part) {
		t.Errorf("%.300s, want %s", got, part)
	}
}

// A retry of any write has no effect and gets the first response, at another member and after the
// first member has died.
func TestRetriedWritesTakeEffectOnce(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		a, b := openSecuredServer(t, c.Member(0)), openSecuredServer(t, c.Member(1))
		wantPart(t, a.withID("", "", "POST ", `{"name":"s"}`), "201")
		writes := [][2]string{
			{"PUT /s/entries/a", `{"n":1}`},
			{"PATCH /s/entries/a", addOne},
			{"PUT /s/entries?key=b", `{"n":5}`},
			{"DELETE /s/entries/b?return=1", ""},
			{"PUT /s/entries/c", `{"n":5}`},
			{"DELETE /s/entries/c", ""},
			{"POST /s/entries", `{"n":10}`},
			{"POST /s/entries", `[{"n":20},{"n":20},{"n":20},{"n":20}]`},
			{"POST /s/change", `{"where":"n = 10","mutations":` + addOne + `}`},
			{"POST /s/take", `{"where":"n = 20"}`},
			{"POST /s/claim", `{"where":"n = 20","lease":"10m"}`},
		}
		first := make([]string, len(writes))
		for i, x := range writes {
			if first[i] = a.withID("", fmt.Sprint(i), x[0], x[1]); first[i][0] != '2' {
				t.Fatalf("%s: %s", x[0], first[i])
			}
		}
		a.Close()
		c.Kill(0)
		time.Sleep(5 * time.Second)
		for i, x := range writes {
			if again := b.withID("", fmt.Sprint(i), x[0], x[1]); again != first[i] {
				t.Errorf("%s: first %s, then %s", x[0], first[i], again)
			}
		}
		wantPart(t, b.withID("", "", "POST /s/aggregate", `{"columns":["sum(n)"]}`), ":53")

		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				if got := b.withID("", "together", "PATCH /s/entries/a", addOne); !strings.Contains(got, "ALREADY_APPLIED") {
					wantPart(t, got, `{"n":3}`)
				}
			})
		}
		wg.Wait()
		wantPart(t, b.withID("", "", "GET /s/entries/a", ""), `{"n":3}`)
	}, groupstest.PerMember)
}

// An id belongs to one user and one request, grants no access, and is not spent by a failure.
func TestIdempotencyKeyRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := accesstest.Open(t, grid.Config{})
		d := openSecuredServer(t, g)
		ann, bob := accesstest.Add(t, g, "ann", "own:*"), accesstest.Add(t, g, "bob", "write:default:a*")
		large := `{"s":"` + strings.Repeat("x", maxKeptBytes) + `"}`
		for _, x := range []struct{ token, id, request, body, want string }{
			{ann, "1", "PATCH /default/entries/a", addOne, `"NOT_FOUND"`},
			{ann, "1", "POST /default/take", `{}`, `"NOT_FOUND"`},
			{ann, "", "PUT /default/entries/a", `{"n":0}`, "204"},
			{ann, "1", "PATCH /default/entries/a", addOne, `{"n":1}`},
			{bob, "1", "PATCH /default/entries/a", addOne, `{"n":2}`},
			{ann, `"1"`, "PATCH /default/entries/a", addOne, `{"n":1}`},
			{ann, "1", "PATCH /default/entries/a", `[{"op":"add","path":"n","value":2}]`, "ID_REUSED"},
			{bob, "2", "PUT /default/entries/b", `{}`, "FORBIDDEN"},
			{ann, "1", "POST /default/take", `{}`, `{"n":2}`},
			{ann, "1", "POST /default/take", `{"limit":2}`, "ID_REUSED"},
			{ann, "", "PUT /default/entries/large", large, "204"},
			{ann, "3", "DELETE /default/entries/large?return=1", "", "xxx"},
			{ann, "3", "DELETE /default/entries/large?return=1", "", "ALREADY_APPLIED"},
			{ann, "", "POST ", `{"name":"carts","mode":"eventual"}`, "201"},
			{ann, "4", "PUT /carts/entries/a", `{}`, "takes no Idempotency-Key"},
		} {
			wantPart(t, d.withID(x.token, x.id, x.request, x.body), x.want)
		}

		// A retry does not start a second take beside one that is waiting.
		const waiting = `{"wait_ms":5000}`
		var wg sync.WaitGroup
		wg.Go(func() { wantPart(t, d.withID(ann, "5", "POST /default/take", waiting), `{"n":7}`) })
		time.Sleep(time.Second)
		wantPart(t, d.withID(ann, "5", "POST /default/take", waiting), "INDETERMINATE")
		d.withID(ann, "", "PUT /default/entries/a", `{"n":7}`)
		wg.Wait()
		wantPart(t, d.withID(ann, "5", "POST /default/take", waiting), `{"n":7}`)
	})
}
