package rpc

import "context"

// Requests about channels, from space.LevelStructures on. Package pubsub encodes them.
const (
	CallChannels uint8 = 18 // a client publishes; as a stream, it subscribes
	CallRelay    uint8 = 70 // between members: messages and counts
)

// Channels is a member's pub/sub, as clients use it. Like views, it has opaque requests and streams.
type Channels = Views

// ChannelsOf returns the pub/sub of the member behind r.
func ChannelsOf(r *Remote) Channels { return remoteChannels{r} }

type remoteChannels struct{ r *Remote }

func (c remoteChannels) Call(ctx context.Context, request []byte) ([]byte, error) {
	return c.r.call(ctx, CallChannels, request)
}

func (c remoteChannels) Stream(ctx context.Context, request []byte, each func([]byte) error) error {
	return c.r.stream(ctx, CallChannels, request, each)
}
