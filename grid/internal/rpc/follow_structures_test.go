package rpc

import (
	"context"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// oneList is a Service whose streams have the entry of a list.
type oneList struct{ Service }

func (oneList) Follow(_ context.Context, _ FollowRequest, send func(FollowItem) error) error {
	return send(FollowItem{
		Kind: FollowEntries, Entries: []space.Entry{{Kind: space.KindList}}, Changes: []space.Change{{Op: space.Removed, Kind: space.KindList}},
	})
}

// A client falls back to the older stream if a member does not know the newer one. That stream, which is also the
// one of older clients, has structures as bytes.
func TestFollowAcrossReleases(t *testing.T) {
	for knows, want := range map[bool]space.Kind{true: space.KindList, false: space.KindBytes} {
		n, server := wire.NewNetwork(), &Server{Service: oneList{}}
		l, err := n.Listen("m1:1")
		if err != nil {
			t.Fatal(err)
		}
		mux := wire.NewMux(l, wire.MuxConfig{})
		mux.Handle(wire.PurposeSink, wire.NewServer(wire.ServerConfig{Stream: func(ctx context.Context, kind uint8, body []byte, send func([]byte) error) error {
			if kind == CallFollowStructures && !knows {
				kind = CallState // which is no stream
			}
			return server.Stream(ctx, kind, body, send)
		}}).Serve)
		conn, err := wire.Connect(t.Context(), n.Dialer("client"), "m1:1", wire.PurposeSink, 0)
		if err != nil {
			t.Fatal(err)
		}
		var got []space.Kind
		err = NewRemote(conn).Follow(t.Context(), FollowRequest{Elements: true}, func(it FollowItem) error {
			got = append(got, it.Entries[0].Kind, it.Changes[0].Kind)
			return nil
		})
		if !slices.Equal(got, []space.Kind{want, want}) {
			t.Errorf("from a member that knows structures (%t) come the kinds %v, and then %v", knows, got, err)
		}
		conn.Close()
		mux.Close()
	}
}
