package web

import (
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/console"
)

// routeNode is what the beginning of an address leads to. The door tells its addresses
// apart itself, because http.ServeMux sends a client that says .. or // elsewhere:
// repeated there, a DELETE of the entry .. drops its space.
//
// After a place comes either one of some words or what the client chooses. Addresses
// are compared by parts, each decoded by itself, so that an encoded slash is a part
// of a name. A name is never empty: an address from which a client has removed .. ends
// in a slash, and means nothing.
type routeNode struct {
	literals map[string]*routeNode
	param    *routeNode // what follows the part that the client chooses
	name     string     // of that part
	catchAll bool       // that part is all the rest, slashes included

	pattern string           // as the routes have it
	methods map[string]route // nil where nothing is served
	allow   string
}

// catchAllParams are the parts at the end of an address that may have slashes in them.
var catchAllParams = []string{"key", "handler"}

// newRouteTree returns the root of the places that routes name.
func newRouteTree(routes []route) *routeNode {
	root := &routeNode{}
	for _, rt := range routes {
		at := root
		for part := range strings.SplitSeq(rt.path[1:], "/") {
			at = at.add(part)
		}
		if at.methods == nil {
			at.pattern, at.methods = rt.path, map[string]route{}
		}
		at.methods[rt.method] = rt
		at.allow = allowHeader(at.methods)
	}
	return root
}

// add returns the place after a part of a route's path.
func (p *routeNode) add(part string) *routeNode {
	if name, ok := strings.CutPrefix(part, "{"); ok {
		if p.param == nil {
			p.param, p.name = &routeNode{}, strings.TrimSuffix(name, "}")
			p.catchAll = slices.Contains(catchAllParams, p.name)
		}
		return p.param
	}
	if p.literals[part] == nil {
		if p.literals == nil {
			p.literals = map[string]*routeNode{}
		}
		p.literals[part] = &routeNode{}
	}
	return p.literals[part]
}

// find returns the place that a request is for, nil if there is none, and notes in the
// request what the client has chosen.
func (p *routeNode) find(r *http.Request) *routeNode {
	rest := r.URL.EscapedPath()
	for rest != "" {
		if rest[0] != '/' {
			return nil
		}
		part, after := rest[1:], ""
		if i := strings.IndexByte(part, '/'); i >= 0 && !p.catchAll {
			part, after = part[:i], part[i:]
		}
		rest = after
		part, err := url.PathUnescape(part)
		switch {
		case err != nil:
			return nil
		case p.param != nil && part != "":
			r.SetPathValue(p.name, part)
			p = p.param
		case p.literals[part] != nil:
			p = p.literals[part]
		case p.literals != nil && part == "" && rest != "":
			// No word is empty: a base address that ends in a slash was put before a
			// path that begins with one.
		default:
			return nil
		}
	}
	if p.methods == nil {
		return nil
	}
	return p
}

// noRouteProblem is the problem of an address under which nothing is served.
func noRouteProblem(r *http.Request) *Problem {
	p := problem(codeNoRoute, "nothing is served under "+r.URL.Path)
	if strings.HasPrefix(r.URL.Path, "/v1/spaces/") && strings.HasSuffix(r.URL.Path, "/") {
		p.Hint = "Many clients remove . and .. from an address: name such a key as /v1/spaces/SPACE/entries?key=.."
	}
	return p
}

// fallbackHandler serves what is no place of this package: the console, or a fallback. That gets clean
// paths, as from any http.ServeMux, which sends clients there; but none to or from the API.
func fallbackHandler(fallback http.Handler) http.Handler {
	nothing := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { noRouteProblem(r).write(w) })
	if fallback == nil {
		return console.Handler(nothing)
	}
	mux := http.NewServeMux()
	mux.Handle("/", fallback)
	isAPI := func(address string) bool { return strings.HasPrefix(address+"/", "/v1/") }
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		is := r.URL.EscapedPath()
		clean := path.Clean("/" + is)
		if is != clean && is != clean+"/" && (isAPI(is) || isAPI(clean)) {
			nothing(w, r)
			return
		}
		mux.ServeHTTP(w, r)
	})
}
