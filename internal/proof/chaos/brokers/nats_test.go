//go:build proof

package brokers

import (
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/natstest"
)

// A consumer of NATS sees every increment once and in order, although members, the host and the server
// fail, and each outage of the server outlasts its duplicate window.
func TestNATS(t *testing.T) {
	const window = 200 * time.Millisecond
	server := natstest.Start(t, "", "")
	server.CreateStream("shop", natstest.Fields{"duplicate_window": window})
	Run(t, Broker{
		Kind: "nats", Config: fmt.Sprintf("{url: %q, stream: shop, subject: shop, format: value}", server.URL()),
		Kill: server.Kill, Restart: server.Restart, Outage: 5 * window,
		Consume: func() (bodies [][]byte) {
			for _, m := range server.Consume("shop", "shop.*.*") {
				bodies = append(bodies, m.Data)
			}
			return bodies
		},
	}, Faults(*rounds))
}
