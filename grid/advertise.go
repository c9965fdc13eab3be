package grid

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/cluster"
)

// advertise substitutes host into the addresses that the member advertises: see [Config.Advertise].
func advertise(ctx context.Context, node *cluster.NodeConfig, host string) error {
	if host == "" {
		return nil
	}
	ip, err := advertisedIP(ctx, host)
	if err != nil {
		return fmt.Errorf("grid: advertise %q: %w", host, err)
	}
	if strings.HasSuffix(node.Listen, ":0") {
		return fmt.Errorf("grid: advertise %q: the address for members, %s, needs a fixed port", host, node.Listen)
	}
	node.RESP, node.HTTP = withHost(node.RESP, host), withHost(node.HTTP, host)
	node.Advertise = withHost(node.Listen, host)
	node.GossipAdvertise = withHost(node.GossipAddr, ip.String()) // gossip needs an IP address
	return nil
}

// advertisedIP resolves host, preferring an IPv4 address.
func advertisedIP(ctx context.Context, host string) (netip.Addr, error) {
	if name, _, err := net.SplitHostPort(host); err == nil {
		return netip.Addr{}, fmt.Errorf("the ports are those listened on: say only %s", name)
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return netip.Addr{}, err
	}
	ip := ips[max(0, slices.IndexFunc(ips, func(ip netip.Addr) bool { return ip.Unmap().Is4() }))].Unmap()
	if ip.IsUnspecified() {
		return netip.Addr{}, fmt.Errorf("%s is not a connectable address: give the address at which others reach this member", ip)
	}
	return ip, nil
}

// withHost replaces the host of an address. A loopback address is left unchanged, because it would
// be unreachable under another name.
func withHost(addr, host string) string {
	bound, port, err := net.SplitHostPort(addr)
	if err != nil || bound == "localhost" || net.ParseIP(bound).IsLoopback() {
		return addr
	}
	return net.JoinHostPort(host, port)
}
