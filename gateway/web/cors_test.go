package web_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
)

// A browser lets a page of an allowed origin send its requests and read the answers,
// refusals too, and no other page.
func TestPagesOfAllowedOrigins(t *testing.T) {
	const shop, entry = "https://shop.example", "/v1/spaces/default/entries/a"
	d := open(t, web.Config{AllowedOrigins: []string{shop}})
	preflight := func(origin string) reply {
		return d.do("OPTIONS", entry, "", "Origin", origin, "Access-Control-Request-Method", "PUT", "Access-Control-Request-Headers", "content-type,if-match")
	}
	asked := preflight(shop)
	if h := asked.Header; asked.StatusCode != http.StatusNoContent || !strings.Contains(h.Get("Access-Control-Allow-Methods"), "PUT") || h.Get("Access-Control-Allow-Headers") != "content-type,if-match" {
		t.Errorf("preflight: %d %v", asked.StatusCode, h)
	}
	page := []string{"Origin", shop, "Sec-Fetch-Site", "cross-site"}
	for _, r := range []reply{
		asked, d.want(404, "GET", entry, "", page...), d.want(204, "PUT", entry, `{}`, page...), d.want(200, "GET", "/v1/changes?wait=0s", "", page...),
	} {
		if h := r.Header; h.Get("Access-Control-Allow-Origin") != shop || !strings.Contains(h.Get("Access-Control-Expose-Headers"), "ETag") {
			t.Errorf("%s %s: %v", r.Request.Method, r.Request.URL, h)
		}
	}
	for _, r := range []reply{preflight("https://other.example"), d.do("GET", entry, "", "Origin", "null"), d.do("GET", entry, "")} {
		if h := r.Header; h.Get("Access-Control-Allow-Origin") != "" || h.Get("Access-Control-Allow-Methods") != "" || h.Get("Vary") != "Origin" {
			t.Errorf("%s of %q: %v", r.Request.Method, r.Request.Header.Get("Origin"), h)
		}
	}
}
