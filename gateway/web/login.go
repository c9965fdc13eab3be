package web

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// bearerChallenge is the WWW-Authenticate header of RFC 6750. There is none for Basic, after which
// a browser would send the password on behalf of any page.
const bearerChallenge = `Bearer realm="spacegrid"` //nolint:gosec // no credential

// challenge tells a client whose token was rejected that it needs another one.
func challenge(w http.ResponseWriter, r *http.Request, p *Problem) {
	if _, _, basic := r.BasicAuth(); p.Status != http.StatusUnauthorized || basic {
		return
	}
	if _, token := credentialsOf(r); token != "" {
		w.Header().Set("WWW-Authenticate", bearerChallenge+`, error="invalid_token"`)
	}
}

// anonymous marks a request as unauthenticated if the grid is secured. Without an identity in its
// context, the request would run with the rights of the process itself.
func (s *Server) anonymous(r *http.Request) *http.Request {
	gate := engine.Gate(s.grid)
	if gate == nil {
		return r
	}
	return r.WithContext(access.With(r.Context(), gate.Nobody(access.Origin{Door: portName, Addr: r.RemoteAddr})))
}

// authorize authenticates a request and returns it with the user in its context. It returns an
// error if the login fails or the user lacks the route's right.
func (s *Server) authorize(rt *route, r *http.Request) (*http.Request, error) {
	gate := engine.Gate(s.grid)
	if gate == nil {
		return r, nil
	}
	name := rt.method + " " + rt.path
	right := routeRights[name]
	// A worker knows no users, and its metrics are only about itself.
	if right == access.Anyone || rt.path == "/metrics" && s.config.Self == "" && gate.Certs() == nil {
		return r, nil
	}
	if user, secret := credentialsOf(r); secret != "" {
		who, err := gate.Login(r.Context(), user, secret, access.Origin{Door: portName, Addr: r.RemoteAddr})
		if err != nil {
			return r, err
		}
		r = r.WithContext(access.With(r.Context(), who))
	}
	need := access.Need{Right: right, Some: right.IsLevel(), For: name}
	if right != access.Operate && right != access.Monitor { // those are granted for the whole grid
		need.Name = r.PathValue("space") + r.PathValue("unit") + r.PathValue("channel") + systemSpaceOf(rt)
	}
	return r, access.From(r.Context()).Check(need)
}

// audit records an operator's change in the audit log, because not all such changes pass through
// the grid's guard.
func (s *Server) audit(rt *route, r *http.Request, err error) {
	if engine.Gate(s.grid) != nil && rt.method != http.MethodGet && routeRights[rt.method+" "+rt.path] == access.Operate {
		access.From(r.Context()).Audit(fmt.Sprintf("%s %.256s", rt.method, r.URL.Path), err)
	}
}

var (
	descExpiry   = prometheus.NewDesc("spacegrid_tls_expiry_seconds", "Time until the first of this member's certificates expires.", nil, nil)
	descRefusals = prometheus.NewDesc("spacegrid_refusals_total", "Logins and requests that this member has refused for lack of a right.", nil, nil)
)

func (s *Server) collectSecurity(out chan<- prometheus.Metric) {
	if gate := engine.Gate(s.grid); gate != nil && gate.Certs() != nil {
		out <- prometheus.MustNewConstMetric(descExpiry, prometheus.GaugeValue, time.Until(gate.Certs().Status().Expires).Seconds())
		out <- prometheus.MustNewConstMetric(descRefusals, prometheus.CounterValue, float64(gate.Refused()))
	}
}

// credentialsOf reads the Authorization header. The server uses no cookies, so a cross-site request
// has no ambient credentials.
func credentialsOf(r *http.Request) (user, secret string) {
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return "", strings.TrimSpace(token)
	}
	user, secret, _ = r.BasicAuth()
	return user, secret
}

func (s *Server) whoami(w http.ResponseWriter, r *http.Request) error {
	answer := map[string]any{"closed": false}
	if who := access.From(r.Context()); who != nil {
		answer = map[string]any{"closed": true, "user": who.User(), "rules": append(access.Rules{}, who.Pass().Rules...)}
	}
	w.Header().Set("Cache-Control", "no-store")
	return writeJSON(w, http.StatusOK, answer)
}
