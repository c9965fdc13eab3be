package jsonroute

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
)

// errNoMethod keeps a link or an image, which any site can embed, from calling a function that writes.
var errNoMethod = errors.New(`the pattern needs a method, as in "POST /orders"`)

// pattern is what a route needs to know of a pattern of http.ServeMux, which checks the rest.
type pattern struct {
	// method and path are as OpenAPI writes them, without the host.
	method, path string
	wildcards    []string
	// preflight matches OPTIONS on the same paths. Its wildcards are numbered, so that the routes of one path share it.
	preflight string
}

func parsePattern(text string) (pattern, error) {
	words := strings.Fields(text)
	if len(words) < 2 || strings.Contains(words[0], "/") {
		return pattern{}, errNoMethod
	}
	segments := strings.Split(strings.TrimLeft(strings.TrimPrefix(text, words[0]), " \t"), "/")
	p := pattern{method: words[0], path: "/" + strings.NewReplacer("{$}", "", "...}", "}").Replace(strings.Join(segments[1:], "/"))}
	for i, segment := range segments {
		if !strings.HasPrefix(segment, "{") || segment == "{$}" {
			continue
		}
		name := strings.Trim(segment, "{.}")
		p.wildcards = append(p.wildcards, name)
		segments[i] = strings.Replace(segment, name, "p"+strconv.Itoa(i), 1)
	}
	p.preflight = http.MethodOptions + " " + strings.Join(segments, "/")
	return p, nil
}
