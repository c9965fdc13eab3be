package web

import (
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// smallGrid has few partitions in one group, because idle ones cost CPU time in a long test.
func smallGrid(c *grid.Config) { c.Partitions, c.Groups = 4, 1 }

// portClient sends requests below /v1/spaces to a member, in virtual time.
type portClient struct {
	t      *testing.T
	server *Server
	token  string
}

// expect sends a request, given as method, path and body, and matches the status and the body of the
// response against a regular expression. headers are pairs.
func (c portClient) expect(request, want string, headers ...string) *httptest.ResponseRecorder {
	c.t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	r := httptest.NewRequestWithContext(c.t.Context(), method, strings.TrimSuffix("http://localhost/v1/spaces"+path, "/"), strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+c.token)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	c.server.ServeHTTP(w, r)
	if got := strconv.Itoa(w.Code) + " " + strings.TrimSpace(w.Body.String()); !regexp.MustCompile("^" + want).MatchString(got) {
		c.t.Errorf("%s: %s, want %s", request, got, want)
	}
	return w
}

// A space's mode and its settings can be given, altered and read back, and a description creates the
// same space again. Partitioned spaces are described as before.
func TestModeOfADefinition(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portClient{t: t, server: serverOf(t, c, 0)}
		made := p.expect(`POST / {"name":"e","mode":"eventual"}`, `201 .*"mode":"eventual","max_size":268435456,"offline_for":"15m0s"}$`)
		p.expect("POST / "+made.Body.String(), "201")
		p.expect(`PATCH /e {"max_size":5000,"offline_for":"0"}`, `200 .*"max_size":5000,"offline_for":"0s"`)
		p.expect(`PATCH /e {"max_size":0,"offline_for":""}`, `200 .*"max_size":268435456,"offline_for":"15m0s"`)
		p.expect(`POST / {"name":"r","mode":"replicated","max_size":5000}`, `201 .*"mode":"replicated","max_size":5000,"consistency":"linearizable"`)
		p.expect(`POST / {"name":"p","mode":"partitioned"}`, `201 {"name":"p","shape":"any","consistency":"linearizable"}$`)
		for _, settings := range []string{
			`"mode":"fast"`, `"max_size":268435456`, `"mode":"replicated","offline_for":"15m"`,
			`"mode":"eventual","offline_for":"-1s"`, `"mode":"eventual","consistency":"linearizable"`,
		} {
			p.expect(`POST / {"name":"x",`+settings+`}`, "400")
		}
	})
}

// A member without a quorum serves local reads and eventual writes. A pending entry has no ETag, and a
// sync that times out says that its write is pending, which is then committed once.
func TestViewsAndPendingWrites(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		p, other := portClient{t: t, server: serverOf(t, c, 2)}, portClient{t: t, server: serverOf(t, c, 0)}
		p.expect(`POST / {"name":"r","mode":"replicated"}`, "201")
		p.expect(`POST / {"name":"e","mode":"eventual","key":"id"}`, "201")
		p.expect(`PUT /r/entries/a?sync=1 {"n":1}`, "204")
		p.expect(`PUT /e/entries/a?sync=1 {"id":"a","n":1}`, "204")
		tag := p.expect("GET /e/entries/a", "200").Header().Get("ETag")
		p.expect("GET /e/entries/a", "304", "If-None-Match", tag)
		time.Sleep(time.Second)
		c.Isolate(2)

		p.expect("GET /r/entries/a", "503")
		other.expect(`PUT /r/entries/a {"n":2}`, "204")
		p.expect("GET /r/entries/a?local=1", `200 {"n":1}`)
		p.expect("GET /r/entries?key=b&local=1", "404")

		const add = `[{"op":"add","path":"n","value":1}]`
		for _, w := range []*httptest.ResponseRecorder{
			p.expect("PATCH /e/entries/a "+add, `200 .*"n":2`),
			p.expect("GET /e/entries/a", `200 .*"n":2`, "If-None-Match", tag+`, "0"`),
			p.expect(`PUT /e/entries/b {"id":"b"}`, "204"),
			p.expect(`POST /e/entries {"id":"c"}`, `201 {"key":"c"}`),
		} {
			if got := w.Header().Get("ETag"); got != "" {
				t.Errorf("a pending entry has the ETag %s", got)
			}
		}
		const refused = `400 .*is eventual`
		p.expect(`PUT /e/entries/a {"id":"a"}`, refused, "If-Match", tag)
		p.expect(`PUT /e/entries/a {"id":"a"}`, refused, "If-Match", `"0"`)
		p.expect(`PUT /e/entries/z {"id":"z"}`, refused, "If-None-Match", "*")
		p.expect("DELETE /e/entries/a?return=1", refused)

		const pending = `.*"PENDING".*Do not repeat.*"retryable":false,"indeterminate":true`
		p.expect("PATCH /e/entries/a?sync=1 "+add, "504"+pending)
		p.expect("DELETE /e/entries/b?sync=1", "504"+pending)
		p.expect(`POST /e/entries?sync=1 {"id":"d"}`, "504"+pending)
		p.expect(`POST /e/entries?sync=1 [{"id":"f"},{}]`, "207"+pending+`.*"INVALID"`)
		c.Heal()
		c.Ready()
		p.expect("PATCH /e/entries/a?sync=1 "+add, `200 .*"n":4`)
		other.expect("GET /e/page", `200 .*"n":4`)
	}, smallGrid)
}

// A member of a secured grid checks the rules on reads from its views. Cut off, it serves eventual
// spaces until their offline time is over, and other spaces for ten seconds.
func TestRightsOnAMemberThatIsCutOff(t *testing.T) {
	certs := t.TempDir()
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		s := serverOf(t, c, 2)
		root := portClient{t, s, accesstest.Add(t, c.Member(0), "root", "admin")}
		reader := portClient{t, s, accesstest.Add(t, c.Member(0), "reader", "read:e")}
		ann := portClient{t, s, accesstest.Add(t, c.Member(0), "ann", "write:e:mine* read:r:mine*")}
		root.expect(`POST / {"name":"e","mode":"eventual","offline_for":"30s"}`, "201")
		root.expect(`POST / {"name":"strict","mode":"eventual","offline_for":"0"}`, "201")
		root.expect(`POST / {"name":"r","mode":"replicated"}`, "201")
		for _, path := range []string{"/e/entries/mine", "/e/entries/theirs", "/r/entries/mine", "/r/entries/theirs"} {
			root.expect("PUT "+path+"?sync=1 {}", "204")
		}
		time.Sleep(time.Second)
		const own = `200 {"entries":\[{"key":"mine","version":\d+,"value":{}}\]`
		ann.expect("GET /r/entries/mine?local=1", "200")
		ann.expect("GET /r/entries/theirs?local=1", "403")
		ann.expect(`POST /r/query {"local":true}`, own)
		served := func() {
			t.Helper()
			reader.expect("GET /e/entries/theirs", "200")
			reader.expect("PUT /e/entries/theirs {}", "403")
			ann.expect("PUT /e/entries/mine {}", "204")
			ann.expect("PUT /e/entries/theirs {}", "403")
			ann.expect("GET /e/entries/theirs", "403")
			ann.expect("POST /e/query {}", own)
			ann.expect(`POST /e/aggregate {"columns":["count"]}`, "403")
		}
		served()
		c.Isolate(2)
		time.Sleep(5 * time.Second)
		root.expect("PUT /strict/entries/a {}", "204")
		time.Sleep(7 * time.Second)
		root.expect("PUT /strict/entries/a {}", "503")
		root.expect("GET /r/entries/mine?local=1", "503")
		root.expect("DELETE /e", "503")
		served()
		time.Sleep(20 * time.Second)
		root.expect("GET /e/entries/mine", "503")
		root.expect("PUT /e/entries/mine {}", "503")
		root.expect("POST /e/query {}", "503")
		c.Heal()
	}, smallGrid, gridtest.WithConfig(func(c *grid.Config) { c.Security = &grid.Security{Certs: certs, NewAuthority: true} }))
}
