//go:build proof

package brokers

import (
	"flag"
	"log"
	"testing"

	"github.com/spacegrid/spacegrid/internal/connect/natstest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

var rounds = flag.Int("brokers.rounds", 0, "how often each fault is injected; 0 runs the short form")

// The servers are fetched first, because the tests run in a private network.
func TestMain(m *testing.M) {
	if _, err := natstest.Build(); err != nil {
		log.Fatalf("build nats-server: %v", err)
	}
	labtest.Main(m)
}
