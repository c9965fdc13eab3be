package console

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"
)

// The files are complete by themselves, small, and those of others are as they were published.
func TestFilesNeedNothingElse(t *testing.T) {
	const others, budget = "/console/third_party/", 100_000
	reference := regexp.MustCompile(`(?:from '|<(?:link|script)[^>]*(?:href|src)=")([^'"]+)`)
	files, size := load(), 0
	for at, f := range files {
		if size += len(f.gzipped); f.mediaType == "" {
			t.Errorf("%s has no media type", at)
		}
		if name, ok := strings.CutPrefix(at, others); ok {
			row := regexp.MustCompile(fmt.Sprintf(`\| %s \|.*\| %x \|`, name, sha256.Sum256(f.plain)))
			if f.mediaType != "text/plain" && !row.Match(files[others+"README.md"].plain) {
				t.Errorf("%s is not the file that README.md beside it names", at)
			}
			continue
		}
		for _, m := range reference.FindAllStringSubmatch(string(f.plain), -1) {
			if _, ok := files[path.Join(path.Dir(at), m[1])]; !ok {
				t.Errorf("%s needs %s, which is not served", at, m[1])
			}
		}
		if strings.Contains(strings.ToLower(string(f.plain)), "innerhtml") {
			t.Errorf("%s makes markup of text", at)
		}
	}
	if size > budget {
		t.Errorf("the files have %d bytes gzipped, more than %d", size, budget)
	}
}

// The handler serves its files, packed and cached if the client likes, and nothing else.
func TestHandlerServesItsOwn(t *testing.T) {
	h := Handler(http.NotFoundHandler())
	ask := func(request, header, value string) *httptest.ResponseRecorder {
		method, at, _ := strings.Cut(request, " ")
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, at, http.NoBody)
		r.Header.Set(header, value)
		h.ServeHTTP(w, r)
		return w
	}
	page := ask("GET /", "Accept-Encoding", "gzip;q=0")
	if !strings.HasPrefix(page.Body.String(), "<!doctype html>") || page.Header().Get("Content-Security-Policy") != policy {
		t.Errorf("the page: %v %s", page.Header(), page.Body)
	}
	if w := ask("GET /console/app.js", "Accept-Encoding", "br, gzip"); !strings.HasPrefix(w.Body.String(), "\x1f\x8b") {
		t.Errorf("not packed: %v", w.Header())
	}
	for request, status := range map[string]int{"GET /": 304, "POST /": 404, "GET /v1/statu": 404, "GET /console/": 404, "GET /console/../console.go": 404} {
		if w := ask(request, "If-None-Match", page.Header().Get("ETag")); w.Code != status {
			t.Errorf("%s: %d, want %d", request, w.Code, status)
		}
	}
}
