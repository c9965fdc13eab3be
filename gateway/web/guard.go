package web

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// guard protects against DNS rebinding and cross-site request forgery. It rejects requests under a
// foreign host name that resolves to a loopback address, and requests that a foreign page makes on
// behalf of its visitor. Clients other than browsers send no Origin and are not affected.
type guard struct {
	hosts   []string // lower case; empty: see allowsHost
	origins []string
	cross   *http.CrossOriginProtection
	// certified reports whether a name is in the certificate; nil: the grid is open.
	certified func(host string) bool
}

func newGuard(hosts, origins []string) (guard, error) {
	g := guard{origins: slices.Clone(origins), cross: http.NewCrossOriginProtection()}
	for _, h := range hosts {
		g.hosts = append(g.hosts, strings.ToLower(h))
	}
	for _, o := range origins {
		if err := g.cross.AddTrustedOrigin(o); err != nil {
			return guard{}, fmt.Errorf("web: allowed origin %q: %w (write it as https://host)", o, err)
		}
	}
	return g, nil
}

// check returns why a request is refused, or nil.
func (g *guard) check(r *http.Request) *Problem {
	if !g.allowsHost(r) {
		return problem(codeForeignHost, fmt.Sprintf("the host %q is not a name of this member", r.Host))
	}
	if err := g.cross.Check(r); err != nil {
		return problem(codeForeignPage, fmt.Sprintf("a page of %q may not do this", r.Header.Get("Origin")))
	}
	return nil
}

// allowsHost checks the request's host against the allowed names. If none are configured, any name
// is accepted, except on a loopback address, where only names that a third party cannot control
// are.
func (g *guard) allowsHost(r *http.Request) bool {
	host := strings.ToLower(hostOnly(r.Host))
	if slices.Contains(g.hosts, host) {
		return true
	}
	if g.certified != nil { // an IP address cannot be rebound
		return net.ParseIP(host) != nil || g.certified(host)
	}
	local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if ok && isLoopback(local) {
		addr, err := netip.ParseAddr(host)
		return host == "localhost" || err == nil && addr.IsLoopback()
	}
	return len(g.hosts) == 0
}

// hostOnly takes the port from a Host header, and the brackets from an address.
func hostOnly(host string) string {
	if h, _, err := net.SplitHostPort(host); err == nil {
		return h
	}
	return strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
}

func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}
