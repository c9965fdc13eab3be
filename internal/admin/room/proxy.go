package room

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

const (
	defaultAddressHeader = "X-Forwarded-For"
	// standardAddressHeader has parameters instead of bare addresses (RFC 7239).
	standardAddressHeader = "Forwarded"
)

// sharedAddresses (RFC 6598) are those of the proxies in some clouds.
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

// Proxies says who is believed when it names the address before its own. The zero value believes X-Forwarded-For from any
// private address.
type Proxies struct {
	named    bool
	networks []netip.Prefix
	header   string
}

// ParseProxies takes addresses and networks, or nil for the default, and the name of the header, or "" for the default.
func ParseProxies(trusted []string, header string) (Proxies, error) {
	p := Proxies{named: trusted != nil, header: http.CanonicalHeaderKey(header)}
	for _, text := range trusted {
		network, err := netip.ParsePrefix(text)
		if addr, addrErr := netip.ParseAddr(text); addrErr == nil {
			network, err = netip.PrefixFrom(addr.Unmap(), addr.Unmap().BitLen()), nil
		}
		if err != nil {
			return p, fmt.Errorf("the proxy %q is neither an address nor a network such as 10.0.0.0/8", text)
		}
		p.networks = append(p.networks, network)
	}
	return p, nil
}

func (p *Proxies) trusts(addr netip.Addr) bool {
	if !p.named {
		return !addr.IsGlobalUnicast() || addr.IsPrivate() || sharedAddresses.Contains(addr)
	}
	return slices.ContainsFunc(p.networks, func(network netip.Prefix) bool { return network.Contains(addr.WithZone("")) })
}

// clientAddress returns the address of a visitor, or the /64 network for IPv6, since one household has all of that. It walks the
// header from the right, because each proxy appends to it, and a client can write anything before that. forwarded says that
// the address comes from the header.
func (p *Proxies) clientAddress(r *http.Request) (address [16]byte, forwarded bool) {
	header := p.header
	if header == "" {
		header = defaultAddressHeader
	}
	addr := parseAddress(r.RemoteAddr)
	for _, hop := range slices.Backward(strings.Split(strings.Join(r.Header[header], ","), ",")) {
		if header == standardAddressHeader {
			hop = forParameter(hop)
		}
		before := parseAddress(strings.TrimSpace(hop))
		if !before.IsValid() || !p.trusts(addr) {
			break
		}
		addr, forwarded = before, true
	}
	address = addr.As16()
	if addr.Is6() {
		clear(address[8:])
	}
	return address, forwarded
}

// forParameter returns the address in an element of the header Forwarded, or "".
func forParameter(element string) string {
	for pair := range strings.SplitSeq(element, ";") {
		if name, value, _ := strings.Cut(strings.TrimSpace(pair), "="); strings.EqualFold(name, "for") {
			return strings.Trim(value, `"`)
		}
	}
	return ""
}

// parseAddress takes an address with or without a port. It returns the zero address for anything else.
func parseAddress(text string) netip.Addr {
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		return withPort.Addr().Unmap()
	}
	addr, _ := netip.ParseAddr(strings.Trim(text, "[]"))
	return addr.Unmap()
}
