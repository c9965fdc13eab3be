package web_test

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
)

// Every answer that leaves out the archive says so, and no other does.
func TestAnswersSayWhenOnlyMemoryWasSearched(t *testing.T) {
	d := open(t, web.Config{})
	if r := d.want(201, "POST", "/v1/spaces", `{"name":"ev","memory_limit":4194304}`); !strings.Contains(r.body, `"warning":"the space has a memory limit`) {
		t.Error(r.body)
	}
	d.want(204, "PUT", "/v1/spaces/ev/entries/a", `{"n":1}`)
	d.want(204, "PUT", "/v1/spaces/ev/entries/b", `{"n":1}`)
	for _, c := range []struct {
		path, body string
		memoryOnly bool
	}{
		{"ev/query", `{"where":"n = 2"}`, true},
		{"ev/query?stream=1", `{}`, true},
		{"ev/query?stream=1", `{"limit":1}`, true},
		{"ev/read", `{}`, true},
		{"ev/aggregate", `{"columns":["sum(n)"]}`, true},
		{"ev/aggregate", `{}`, false},
		{"ev/aggregate", `{"columns":["sum(n)"],"archive":true}`, false},
		{"ev/query", `{"archive":true}`, false},
		{"ev/query?stream=1", `{"archive":true}`, false},
		{"default/query", `{}`, false},
	} {
		if r := d.want(200, "POST", "/v1/spaces/"+c.path, c.body); strings.HasSuffix(r.body, `,"memory_only":true}`+"\n") != c.memoryOnly {
			t.Errorf("%s %s: %s", c.path, c.body, r.body)
		}
	}
	if p := d.refused("NOT_FOUND", "POST", "/v1/spaces/ev/read", `{"where":"n = 2"}`); !strings.Contains(p.Hint, "archive") {
		t.Errorf("%+v", p)
	}
}
