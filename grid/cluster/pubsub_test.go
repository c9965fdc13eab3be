package cluster

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// Pub/sub and keyspace events are refused until the upgrade is finished, since older members would miss
// messages and could not read the setting. Turning events off is always accepted.
func TestPubSubNeedsItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 1, NodeConfig{Dir: "data", Partitions: 1})
		g.startEarly("a")
		bus, keyspace := g.nodes["a"].PubSub()
		try := func() []error {
			_, published := bus.Publish(t.Context(), &pubsub.Message{})
			_, subscribed := bus.Subscribe(t.Context(), []pubsub.Topic{{}})
			return []error{published, subscribed, keyspace.SetEvents(t.Context(), "AK")}
		}
		for i, err := range try() {
			if err == nil || !strings.Contains(err.Error(), "spacegrid upgrade finish") {
				t.Errorf("request %d: %v", i, err)
			}
		}
		if err := keyspace.SetEvents(t.Context(), ""); err != nil {
			t.Error(err)
		}
		g.raiseTo(space.LevelStructures)
		for i, err := range try() {
			if err != nil {
				t.Errorf("request %d after the upgrade: %v", i, err)
			}
		}
	})
}
