package hosting

import "github.com/spacegrid/spacegrid/internal/service/pubsub"

// SetPubSub is called once, while the handle is being opened. keyspace is nil without a member.
func (h *Host) SetPubSub(broker pubsub.Broker, keyspace pubsub.Keyspace) {
	h.broker, h.keyspace = broker, keyspace
}

// PubSub returns the handle's channels. On a member they are a *pubsub.Bus.
func (h *Host) PubSub() pubsub.Broker { return h.broker }

// Keyspace returns the member's source of keyspace events, or nil for a dialled handle.
func (h *Host) Keyspace() pubsub.Keyspace { return h.keyspace }
