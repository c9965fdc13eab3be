package web_test

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
)

// awkwardKeys are keys that an address may lose on its way.
var awkwardKeys = []string{
	".", "..", "/", "//", "a/b", "a//b", "/a", "a/", "a//", "./a", "../a", "a/..", "a/../b", "../../other", "%", "%2e%2e", "100%", "a b", " ", "+", "a+b",
	"?", "a?key=b", "#", "&", ";", "ä/ö", "\xff\xfe", "\x00", "entries", "\\", "a\r\nb",
}

// A client that deletes the entry .. leaves its space alone, and one that says // writes
// under no other key than it says.
func TestDotsAndSlashesStay(t *testing.T) {
	d := open(t, web.Config{})
	d.refused("NOT_FOUND", "DELETE", "/v1/spaces/default/entries/..", "")
	d.want(200, "GET", "/v1/spaces/default", "")
	for path, key := range map[string]string{"//b": "/b", "/a//b": "a//b"} {
		d.want(204, "PUT", "/v1/spaces/default/entries"+path, `{"a":1}`)
		d.want(200, "GET", "/v1/spaces/default/entries/"+url.PathEscape(key), "")
	}
	for _, key := range []string{"b", "a/b"} {
		d.refused("NOT_FOUND", "GET", "/v1/spaces/default/entries/"+url.PathEscape(key), "")
	}
}

// No address of an entry, however its key is written, leads to anything but this
// entry: not to another one, and not to its space.
func TestAnAddressIsOneEntry(t *testing.T) {
	const entries = "/v1/spaces/default/entries"
	encoded := func(key string) string { return entries + "/" + url.PathEscape(key) }
	raw := func(key string) string {
		return entries + "/" + strings.ReplaceAll(url.PathEscape(key), "%2F", "/")
	}
	query := func(key string) string { return entries + "?key=" + url.QueryEscape(key) }
	addresses := map[string]func(string) string{"encoded": encoded, "slashes as they are": raw, "query": query}
	for name, write := range addresses {
		t.Run(name, func(t *testing.T) {
			d := open(t, web.Config{})
			d.want(201, "POST", "/v1/spaces", `{"name":"other","shape":"bytes"}`)
			for _, key := range awkwardKeys {
				d.want(204, "PUT", write(key), name+key, "Content-Type", "application/octet-stream")
			}
			for _, key := range awkwardKeys {
				for by, address := range addresses {
					if r := d.want(200, "GET", address(key), ""); r.body != name+key {
						t.Errorf("the key %q, %s, has the value %q", key, by, r.body)
					}
				}
			}
			for _, key := range awkwardKeys {
				if r := d.want(200, "DELETE", write(key)+returned(write(key)), ""); r.body != name+key {
					t.Errorf("deleting %q removed %q", key, r.body)
				}
				d.refused("NOT_FOUND", "GET", query(key), "")
			}
			for _, there := range []string{"default", "other"} {
				d.want(200, "GET", "/v1/spaces/"+there, "")
			}
		})
	}
}

// returned asks for the entry that is removed.
func returned(address string) string {
	if strings.Contains(address, "?") {
		return "&return=1"
	}
	return "?return=1"
}

// Nothing under /v1 sends a client elsewhere, whatever the method and with a fallback
// too: a client repeats there what it was about to do.
func TestNothingIsRedirected(t *testing.T) {
	stay := &http.Client{CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		return errors.New("sent to " + r.URL.String())
	}}
	t.Cleanup(stay.CloseIdleConnections)
	for name, fallback := range map[string]http.Handler{
		"alone":           nil,
		"with a fallback": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }),
	} {
		t.Run(name, func(t *testing.T) {
			d := open(t, web.Config{Fallback: fallback})
			for _, path := range []string{
				"/v1", "/v1/", "/v1/..", "/v1/../v1/spaces/default", "//v1/spaces/default/entries/..", "/x/../v1/spaces/default", "/x//../v1/spaces/default",
				"/v1/spaces/", "/v1/spaces/default/", "/v1/spaces/default//", "/v1/spaces/default/.", "/v1/spaces/default/entries/..", "/v1/spaces/default/entries/",
				"/v1/spaces/x/../default", "/v1/spaces//default", "/v1/spaces//entries", "/v1/errors//E2001", "/v1/units//h", "/v1/units/u/..", "/v1/units/../h", "/v1/nothing//there",
				"/v1/members/..", "/v1/sinks/../spaces/default", "/v1/ws/",
			} {
				for _, method := range []string{"DELETE", "GET", "PATCH", "POST", "PUT", "OPTIONS"} {
					req, err := http.NewRequestWithContext(t.Context(), method, "http://"+d.addr+path, strings.NewReader(""))
					if err != nil {
						t.Fatal(err)
					}
					resp, err := stay.Do(req)
					if err != nil {
						t.Errorf("%v", err)
						continue
					}
					_ = resp.Body.Close()
					if resp.StatusCode < 400 {
						t.Errorf("%s %s: %s", method, path, resp.Status)
					}
				}
			}
			d.want(200, "GET", "/v1/spaces/default", "")
		})
	}
}

// A fallback has what this package does not serve, below /v1 too, and gets it clean.
func TestFallback(t *testing.T) {
	d := open(t, web.Config{Fallback: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.URL.Path)
	})})
	for path, want := range map[string]string{"/": "/", "/console/": "/console/", "/console//a/../b": "/console/b", "/v1/own": "/v1/own"} {
		if r := d.want(200, "GET", path, ""); r.body != want {
			t.Errorf("%s: the fallback got %s", path, r.body)
		}
	}
}

// An address of which a client has removed the dots drops no space, and the refusal
// says how the key is named.
func TestShortenedAddress(t *testing.T) {
	d := open(t, web.Config{})
	p := d.refused("NO_ROUTE", "DELETE", "/v1/spaces/default/", "")
	if !strings.Contains(p.Hint, "entries?key=..") {
		t.Errorf("the hint is %q", p.Hint)
	}
	curl := programtest.Find(t, "curl")
	for _, path := range []string{"..", "%2e%2e", ".", "%2e"} {
		out, err := exec.CommandContext(t.Context(), curl, "-sS", "-L", "-X", "DELETE", "http://"+d.addr+"/v1/spaces/default/entries/"+path).Output()
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%s: %s", path, out)
		d.want(200, "GET", "/v1/spaces/default", "")
	}
	at := "http://" + d.addr + "/v1/spaces/default/entries?key=.."
	for _, args := range [][]string{{"-X", "PUT", "-d", `{"a":1}`, at}, {at}} {
		out, err := exec.CommandContext(t.Context(), curl, append([]string{"-sSf"}, args...)...).Output()
		if err != nil {
			t.Fatal(err)
		}
		if args[0] == at && strings.TrimSpace(string(out)) != `{"a":1}` {
			t.Errorf("curl read %s", out)
		}
	}
}

// Without a key in the query there are only entries to be added, as the answer says;
// a query that cannot be read names none.
func TestEntriesWithoutAKey(t *testing.T) {
	d := open(t, web.Config{})
	for _, method := range []string{"GET", "PUT", "PATCH", "DELETE"} {
		d.refused("METHOD_NOT_ALLOWED", method, "/v1/spaces/default/entries", "")
		if allow := d.do(method, "/v1/spaces/default/entries?return=1", "").Header.Get("Allow"); allow != "POST" {
			t.Errorf("%s: Allow: %s", method, allow)
		}
		d.refused("INVALID", method, "/v1/spaces/default/entries?key=100%", `{}`)
	}
	d.refused("INVALID", "PUT", "/v1/spaces/default/entries?key=", `{}`)
}

// A client can follow the Location of an entry whose key is all dots, and a base
// address that ends in a slash does no harm.
func TestLocationOfDots(t *testing.T) {
	d := open(t, web.Config{})
	d.want(201, "POST", "/v1/spaces", seats)
	for _, key := range []string{".", "..", "a/../b", "..."} {
		r := d.want(201, "POST", "//v1//spaces/seats//entries", `{"id":"`+key+`"}`)
		to, err := r.Location() // resolved, as browsers do
		if err != nil {
			t.Fatal(err)
		}
		if got := d.want(200, "GET", to.RequestURI(), ""); got.body != `{"id":"`+key+`"}`+"\n" {
			t.Errorf("%s is %s", to, got.body)
		}
	}
}

// A handler can be called whatever its name and that of its unit are.
func TestHandlerNames(t *testing.T) {
	g := newGrid(t)
	d := open(t, web.Config{Grid: g})
	for _, unit := range []string{"tickets", "..", "a/b", "%"} {
		for _, name := range []string{"..", ".", "a/b", "a//b", "a/", "/", "%"} {
			if err := g.Handle(unit, name, echo{}); err != nil {
				t.Fatal(err)
			}
			path := "/v1/units/" + url.PathEscape(unit) + "/"
			d.want(200, "POST", path+url.PathEscape(name), `{"key":7,"request":{}}`)
			d.want(200, "POST", path+strings.ReplaceAll(url.PathEscape(name), "%2F", "/"), `{"key":7,"request":{}}`)
			g.Unhandle(unit, name)
		}
	}
}
