package web_test

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
)

const anEntry = "/v1/spaces/default/entries/a"

// A body that is compressed, or a part of a value, is not kept as if it were the value.
func TestEncodedAndPartialBodies(t *testing.T) {
	d := open(t, web.Config{})
	for _, coding := range []string{"identity", "UTF-8"} {
		d.want(204, "PUT", anEntry, "whole", "Content-Type", "application/octet-stream", "Content-Encoding", coding)
	}
	for _, coding := range []string{"gzip", "identity, BR"} {
		r := d.want(415, "PUT", anEntry, "\x1f\x8b", "Content-Type", "application/octet-stream", "Content-Encoding", coding)
		if got := r.Header.Get("Accept-Encoding"); got != "identity" {
			t.Errorf("%s: Accept-Encoding is %q", coding, got)
		}
	}
	d.refused("MEDIA_TYPE", "POST", "/v1/spaces/default/entries", "\x1f\x8b", "Content-Encoding", "gzip")
	d.refused("INVALID", "PUT", anEntry, "wh", "Content-Type", "application/octet-stream", "Content-Range", "bytes 0-1/5")
	if got := d.want(200, "GET", anEntry, "", "Content-Encoding", "gzip").body; got != "whole" {
		t.Errorf("the entry is %q", got)
	}
}

// If-Match is a list of entity tags, of which a weak or foreign one never matches.
func TestIfMatchIsAList(t *testing.T) {
	d := open(t, web.Config{})
	for _, request := range []struct {
		method, body string
		done         int
	}{{"PUT", `{}`, 204}, {"PATCH", `[{"op":"set","field":"n","value":1}]`, 200}, {"DELETE", "", 204}} {
		for header, want := range map[string]int{
			`"999", TAG`: request.done, `TAG,"999"`: request.done, `W/"1", "a,b", , TAG`: request.done,
			`W/TAG`: 412, `"998", "999"`: 412, `"3-gzip"`: 412, `"0"`: 412,
			`TAG x`: 400, `"3`: 400, `,`: 400,
		} {
			tag := d.want(204, "PUT", anEntry, `{}`).Header.Get("ETag")
			if r := d.do(request.method, anEntry, request.body, "If-Match", strings.ReplaceAll(header, "TAG", tag)); r.StatusCode != want {
				t.Errorf("%s with %s: %d, want %d: %s", request.method, header, r.StatusCode, want, r.body)
			}
			if want != request.done {
				d.want(304, "GET", anEntry, "", "If-None-Match", tag)
			}
		}
		d.want(412, request.method, anEntry+"bsent", request.body, "If-Match", `"1", "2"`)
		d.want(412, request.method, anEntry+"bsent", request.body, "If-Match", `W/"1"`)
	}
}

// Caches and proxies find the headers that RFC 9110 promises them.
func TestHeadersForProxies(t *testing.T) {
	d := open(t, web.Config{})
	tag := d.want(204, "PUT", anEntry, `{}`).Header.Get("ETag")
	if h := d.want(304, "GET", anEntry, "", "If-None-Match", "W/"+tag).Header; h.Get("Cache-Control") != "no-cache" || h.Get("ETag") != tag {
		t.Errorf("not modified: %v", h)
	}
	if h := d.want(426, "GET", "/v1/ws", "").Header; h.Get("Upgrade") != "websocket" || h.Get("Connection") != "Upgrade" {
		t.Errorf("upgrade required: %v", h)
	}
}

// JSON that is well formed and not what a route takes is answered with what it takes.
func TestRefusalsSayWhatABodyTakes(t *testing.T) {
	d := open(t, web.Config{})
	const query, mutations = "/v1/spaces/default/query", `[{"op":"set"`
	for _, c := range []struct{ method, path, body, message, hint string }{
		{"PATCH", anEntry, `{"by":"ada"}`, `unknown field "by"`, mutations},
		{"PATCH", anEntry, `{}`, "the body has no mutations", mutations},
		{"PATCH", anEntry, `[{"op":"set","name":"by"}]`, `unknown field "name"`, "op, field, path"},
		{"POST", query, `{"filter":"n > 1"}`, `unknown field "filter"`, "template, where, args"},
		{"POST", query, `{"where":1}`, `the field "where" takes a string, not number`, ""},
		{"POST", query, `[]`, "the JSON has to be an object, not array", ""},
		{"POST", query, `{"where"`, "malformed JSON", ""},
		{"POST", "/v1/spaces", `{"name":"a","indexes":[{"on":"b"}]}`, `unknown field "on"`, "indexes {name, fields"},
	} {
		if p := d.refused("INVALID", c.method, c.path, c.body); !strings.HasPrefix(p.Message, c.message) || !strings.Contains(p.Hint, c.hint) {
			t.Errorf("%s: %s (%s)", c.body, p.Message, p.Hint)
		}
	}
}
