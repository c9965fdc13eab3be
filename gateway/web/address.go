package web

import (
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/console"
)

// routeNode is a node of the routing tree, and stands for a path prefix. The server does its own
// routing because http.ServeMux redirects paths that contain .. or //. If the client followed the
// redirect, a DELETE of the entry .. would drop its space.
//
// A node's children are literal segments and at most one parameter. Beside a parameter, a literal takes
// only its own methods, so a handler may be named like a route. Paths are matched segment by
// segment, and each segment is decoded separately, so an encoded slash is part of a name. A
// parameter is never empty: a path from which a client has removed .. ends in a slash and matches
// nothing.
type routeNode struct {
	literals map[string]*routeNode
	param    *routeNode // the child for a path parameter
	name     string     // of the parameter
	catchAll bool       // the parameter takes the rest of the path, slashes included

	pattern string           // as the routes have it
	methods map[string]route // nil where nothing is served
	allow   string
}

// catchAllParams are the trailing path parameters that may contain slashes.
var catchAllParams = []string{"key", "handler", "channel"}

// newRouteTree builds the routing tree and returns its root.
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

// add returns the child for a segment of a route's path, and creates it if needed.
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

// find returns the node that matches a request, or nil, and sets the request's path values.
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
		case p.param != nil && part != "" && !p.literals[part].serves(r.Method):
			r.SetPathValue(p.name, part)
			p = p.param
		case p.literals[part] != nil:
			p = p.literals[part]
		case p.literals != nil && part == "" && rest != "":
			// Skip an empty segment. It comes from joining a base URL that ends in a slash with a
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

// serves reports whether a node, which may be nil, has a route for a method.
func (p *routeNode) serves(method string) bool {
	return p != nil && slices.Contains(strings.Split(p.allow, ", "), method)
}

// noRouteProblem is the problem for a path that matches no route.
func noRouteProblem(r *http.Request) *Problem {
	p := problem(codeNoRoute, "nothing is served under "+r.URL.Path)
	if strings.HasPrefix(r.URL.Path, "/v1/spaces/") && strings.HasSuffix(r.URL.Path, "/") {
		p.Hint = "Many clients remove . and .. from an address: name such a key as /v1/spaces/SPACE/entries?key=.."
	}
	return p
}

// fallbackHandler serves paths that match no route, with the console or with fallback. As behind
// any http.ServeMux, fallback sees only clean paths, and other paths are redirected. There is never
// a redirect to or from an API path.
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
