package rpc

import (
	"context"
	"errors"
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

// oneLabel is a service whose stream has one change with a numbered field.
type oneLabel struct{ Service }

func (oneLabel) Follow(_ context.Context, _ FollowRequest, send func(FollowItem) error) error {
	return send(FollowItem{Kind: FollowChanges, Changes: []space.Change{{Op: space.Removed, Extra: []byte{32, 1, 2}}}})
}

// Numbered fields are sent if they are asked for. A member of 0.6.0 refuses that, and is asked again without.
func TestFollowWithNumberedFields(t *testing.T) {
	for _, c := range []struct{ asks, knows bool }{{true, true}, {true, false}, {false, true}} {
		n, server := wire.NewNetwork(), &Server{Service: oneLabel{}}
		l, err := n.Listen("m1:1")
		if err != nil {
			t.Fatal(err)
		}
		mux := wire.NewMux(l, wire.MuxConfig{})
		mux.Handle(wire.PurposeSink, wire.NewServer(wire.ServerConfig{Stream: func(ctx context.Context, kind uint8, body []byte, send func([]byte) error) error {
			if !c.knows && body[0] > followElements {
				body = body[:0]
			}
			return server.Stream(ctx, kind, body, send)
		}}).Serve)
		ctx := t.Context()
		conn, err := wire.Connect(ctx, n.Dialer("client"), "m1:1", wire.PurposeSink, 0)
		if err != nil {
			t.Fatal(err)
		}
		if c.asks {
			ctx = WithNumberedFields(ctx)
		}
		var got []bool
		err = NewRemote(conn).Follow(ctx, FollowRequest{}, func(it FollowItem) error {
			got = append(got, it.Changes[0].Extra != nil)
			return nil
		})
		if !slices.Equal(got, []bool{c.asks && c.knows}) {
			t.Errorf("%+v: numbered fields: %v, and then %v", c, got, err)
		}
		_ = errors.Join(conn.Close(), mux.Close())
	}
}
