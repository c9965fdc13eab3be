package jsonroute

import (
	"fmt"
	"net/http"
	"slices"
)

// preflightSeconds is how long a browser may keep the answer to a preflight request.
const preflightSeconds = "600"

// originPolicy refuses writes from the pages of other origins, and answers those of the allowed ones with CORS.
type originPolicy struct {
	protection *http.CrossOriginProtection
	allowed    []string
}

// CheckOrigins returns an error unless each origin has the form scheme://host[:port].
func CheckOrigins(origins []string) error {
	_, err := newOriginPolicy(origins)
	return err
}

func newOriginPolicy(allowed []string) (*originPolicy, error) {
	o := &originPolicy{http.NewCrossOriginProtection(), slices.Clone(allowed)}
	for _, origin := range allowed {
		if err := o.protection.AddTrustedOrigin(origin); err != nil {
			return nil, fmt.Errorf("%w (write it as https://host)", err)
		}
	}
	return o, nil
}

// Admit is the route's httproute.Gate. It refuses a write from a foreign origin, and adds the headers of CORS to whatever
// answers one that is allowed.
func (rt *Route) Admit(w http.ResponseWriter, r *http.Request) bool {
	rt.origins.allow(w.Header(), r)
	if rt.origins.protection.Check(r) != nil {
		writeProblem(w, foreignOrigin())
		return false
	}
	return true
}

// allow lets a page of an allowed origin read the response, and reports whether the request is from one.
func (o *originPolicy) allow(h http.Header, r *http.Request) bool {
	if len(o.allowed) == 0 {
		return false
	}
	h.Add("Vary", "Origin")
	origin := r.Header.Get("Origin")
	if !slices.Contains(o.allowed, origin) {
		return false
	}
	h.Set("Access-Control-Allow-Origin", origin)
	h.Set("Access-Control-Allow-Credentials", "true")
	h.Set("Access-Control-Expose-Headers", "Retry-After, Spacegrid-Ticket")
	return true
}

// Preflight returns the pattern and the handler of the route's CORS preflight requests. Routes with the same path and
// origins can share them.
func (rt *Route) Preflight() (string, http.Handler) {
	return rt.pattern.preflight, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		if !rt.origins.allow(h, r) {
			writeProblem(w, foreignOrigin())
			return
		}
		h["Access-Control-Allow-Methods"] = r.Header.Values("Access-Control-Request-Method")
		h["Access-Control-Allow-Headers"] = r.Header.Values("Access-Control-Request-Headers")
		h.Set("Access-Control-Max-Age", preflightSeconds)
		w.WriteHeader(http.StatusNoContent)
	})
}
