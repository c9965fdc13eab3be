//go:build proof

package kafka_test

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/kafka"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/brokers"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

var rounds = flag.Int("brokers.rounds", 0, "how often each fault is injected; 0 runs the short form")

// withServer stops the shared server after the tests.
type withServer struct{ *testing.M }

func (m withServer) Run() int {
	defer kafka.StopSharedServer()
	return m.M.Run()
}

func TestMain(m *testing.M) { labtest.Main(withServer{m}) }

// Java's consumer sees every increment once and in order, although members, the host and the broker
// fail. The test kills the shared server, so it does not run in parallel with others.
func TestCountersUnderFaults(t *testing.T) {
	server := kafka.SharedServer(t)
	server.CreateTopic(t, brokers.Space, 4)
	// Each time the broker is dead, a commit that has records in flight must end at its deadline.
	probe, err := kafka.Open(&kafka.Config{Brokers: []string{server.Plain}, Topic: "unused", Term: 1})
	kafka.Must(t, err)
	defer probe.Close()
	kill := func() {
		kafka.Eventually(t, func() error {
			_, err := probe.Load(t.Context())
			return err
		})
		server.Kill()
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		if probe.Commit(ctx, nil, map[string][]byte{"mark": {1}}) == nil {
			t.Error("a commit has succeeded without a broker")
		}
	}
	brokers.Run(t, brokers.Broker{
		Kind: "kafka", Config: fmt.Sprintf("{brokers: [%q], topic: '{space}', format: value}", server.Plain),
		Kill: kill, Restart: func() { kafka.Must(t, server.Start()) },
		Consume: func() (bodies [][]byte) {
			for _, r := range server.ConsumeInJava(t, brokers.Space, "value") {
				bodies = append(bodies, []byte(r.Value))
			}
			return bodies
		},
	}, brokers.Faults(*rounds))
}
