package web

import (
	"net/http"
	"strconv"
)

// queryFlag reports whether a boolean query parameter is set. An invalid value counts as false.
func queryFlag(r *http.Request, name string) bool {
	if r.URL.RawQuery == "" {
		return false
	}
	set, _ := parseFlag(r.URL.Query().Get(name))
	return set
}

// parseFlag reads the value of a boolean query parameter: 1 or true, 0 or false, or another spelling
// that [strconv.ParseBool] accepts.
func parseFlag(value string) (set, valid bool) {
	set, err := strconv.ParseBool(value)
	return set, err == nil
}
