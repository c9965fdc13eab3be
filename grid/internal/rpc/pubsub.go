package rpc

import "context"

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
