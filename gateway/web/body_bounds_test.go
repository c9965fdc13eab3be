package web_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// A huge list in any body is refused with its limit, and costs little more than the body.
func TestHugeListsAreRefusedEarly(t *testing.T) {
	if !memorytest.Alone(t) {
		return
	}
	d := open(t, web.Config{})
	d.want(201, "POST", "/v1/spaces", `{"name":"keyed","key":"id"}`)
	const in = "/v1/spaces/default"
	objects, texts := "["+strings.Repeat("{},", 400_000)+"{}]", "["+strings.Repeat(`"",`, 400_000)+`""]`
	for _, c := range []struct{ method, path, body, says string }{
		{"PATCH", in + "/entries/k", "OBJECTS", "1 to 256 mutations"},
		{"PATCH", in + "/entries/k", `{"mutations":OBJECTS}`, "more than 256"},
		{"PATCH", in + "/entries/k", `{"mutations":[{"op":"unset","path":"a"}],"if":"a = ?","args":OBJECTS}`, "more than 131072"},
		{"POST", in + "/change", `{"MUTATIONS":OBJECTS}`, "more than 256"},
		{"POST", in + "/nack", `{"key":"k","mutations":OBJECTS}`, "more than 256"},
		{"POST", in + "/ack", `{"key":{"a":OBJECTS}}`, "more than 16"},
		{"POST", in + "/entries", "OBJECTS", "at most 10000"},
		{"POST", in + "/entries?lines", strings.Repeat("{}\n", 400_000), "at most 10000"},
		{"POST", "/v1/spaces/keyed/entries", `{"id":OBJECTS}`, "cannot be a key"},
		{"POST", in + "/query", `{"template":{"a":OBJECTS}}`, "more than 131072"},
		{"POST", in + "/take", `{"where":"a in :a","args":{"a":OBJECTS}}`, "more than 131072"},
		{"POST", in + "/aggregate", `{"columns":TEXTS}`, "more than 32"},
		{"POST", in + "/aggregate", `{"group_by":TEXTS}`, "more than 8"},
		{"POST", in + "/aggregate", `{"order_by":TEXTS}`, "more than 40"},
		{"POST", "/v1/spaces", `{"name":"s","indexes":OBJECTS}`, "more than 16"},
		{"POST", "/v1/spaces", `{"name":"s","indexes":[{"fields":TEXTS}]}`, "more than 8"},
		{"POST", "/v1/spaces", `{"name":"s","fields":OBJECTS}`, "more than 1600"},
		{"PATCH", in, `{"add_indexes":OBJECTS}`, "more than 16"},
		{"PATCH", in, `{"add_fields":OBJECTS}`, "more than 1600"},
		{"PATCH", in, `{"drop_indexes":TEXTS}`, "more than 16"},
		{"PATCH", in, `{"drop_fields":TEXTS}`, "more than 1600"},
		{"POST", "/v1/changes", `{"spaces":TEXTS}`, "more than 4096"},
		{"POST", "/v1/units/u/h", `{"key":OBJECTS}`, "more than 16"},
	} {
		body := strings.NewReplacer("OBJECTS", objects, "TEXTS", texts).Replace(c.body)
		// Reading a body of unknown length allocates twice its size, and twice that under the race detector.
		most := 8 * uint64(len(body))
		var w *httptest.ResponseRecorder
		used := memorytest.Allocated(most, func() {
			r := httptest.NewRequestWithContext(t.Context(), c.method, "http://localhost"+c.path, strings.NewReader(body))
			if strings.HasSuffix(c.path, "?lines") {
				r.Header.Set("Content-Type", "application/jsonl")
			}
			w = httptest.NewRecorder()
			d.server.ServeHTTP(w, r)
		})
		if w.Code < http.StatusBadRequest || !strings.Contains(w.Body.String(), c.says) || used > most {
			t.Errorf("%s %s %.50s: %d bytes allocated for %d; status %d, %.300s", c.method, c.path, c.body, used, len(body), w.Code, w.Body)
		}
	}
}

// An error does not quote a huge part of the request.
func TestErrorsClipQuotations(t *testing.T) {
	d := open(t, web.Config{})
	huge := strings.Repeat("é", 100_000)
	for _, c := range [][2]string{
		{"/v1/spaces", `{"name":"HUGE"}`},
		{"/v1/spaces", `{"HUGE":1}`},
		{"/v1/spaces", `{"name":"s","lease":"HUGE"}`},
		{"/v1/spaces/default/aggregate", `{"columns":["HUGE"]}`},
		{"/v1/spaces/default/change", `{"mutations":[{"op":"HUGE"}]}`},
		{"/v1/changes", `{"spaces":["HUGE"]}`},
	} {
		r := d.do("POST", c[0], strings.Replace(c[1], "HUGE", huge, 1))
		if r.StatusCode < 400 || len(r.body) > 4<<10 || !strings.Contains(r.body, "bytes left out") {
			t.Errorf("%s: status %d, %d bytes: %.200s", c, r.StatusCode, len(r.body), r.body)
		}
	}
}
