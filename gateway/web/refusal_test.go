package web_test

import (
	"net"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
)

// A connection beyond the limit is told so, and a liveness probe still succeeds.
func TestConnectionsBeyondTheLimitAreTold(t *testing.T) {
	d := open(t, web.Config{Limits: web.Limits{Connections: 1}})
	idle, err := new(net.Dialer).DialContext(t.Context(), "tcp", d.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer idle.Close()
	d.refused("TOO_MANY_CONNECTIONS", "GET", "/v1/spaces", "")
	d.want(503, "GET", "/readyz", "")
	d.want(200, "GET", "/healthz", "")
}
