package rpc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const followFrameBytes = 4 << 20

// The flags with which a request of CallFollowStructures begins.
const (
	followElements = 1 << iota
	// followNumbered asks for the numbered fields of changes, by which a member tells a client's write from a reader's, orders it
	// for a sink, and names its event. Members of 0.6.0 take the flag for malformed.
	followNumbered
)

var (
	errNoStructures = errors.New("cluster: the member knows no structures")
	errNoNumbered   = errors.New("cluster: the member sends no numbered fields")
)

type numberedKey struct{}

// WithNumberedFields returns a context in which Remote.Follow delivers changes as a replica in this process would.
func WithNumberedFields(ctx context.Context) context.Context {
	return context.WithValue(ctx, numberedKey{}, true)
}

// serveFollow answers a stream of either kind.
func (s *Server) serveFollow(ctx context.Context, kind uint8, body []byte, send func([]byte) error) error {
	each := func(it FollowItem) error { return send(appendFollowItem(nil, asBytes(withoutClaimEdits(&it)), false)) }
	p, flags := wire.NewParser(body), byte(0)
	if kind == CallFollowStructures {
		if flags = p.Byte(); flags > followElements|followNumbered {
			return Malformed(wire.ErrMalformed)
		}
		each = func(it FollowItem) error {
			if flags&followNumbered == 0 {
				return sendInFrames(appendFollowItem([]byte{0}, withoutClaimEdits(&it), false), send)
			}
			return sendInFrames(appendFollowItem([]byte{0}, &it, true), send)
		}
	}
	req, err := parseFollow(p.Rest())
	if err != nil {
		return Malformed(err)
	}
	req.Elements = flags&followElements != 0
	if err := s.Service.Follow(ctx, req, each); err != nil {
		return ToWire(err)
	}
	return nil
}

// sendInFrames sends an item that follows a zero byte.
func sendInFrames(b []byte, send func([]byte) error) error {
	for ; len(b) > followFrameBytes; b = b[followFrameBytes-1:] {
		if err := send(append([]byte{1}, b[1:followFrameBytes]...)); err != nil {
			return err
		}
		b[followFrameBytes-1] = 0
	}
	return send(b)
}

// withoutClaimEdits removes the changes that a subscriber without numbered fields would take for new claims.
func withoutClaimEdits(it *FollowItem) *FollowItem {
	edits := func(c space.Change) bool { return private.Space.EditsClaim(&c) }
	if !slices.ContainsFunc(it.Changes, edits) {
		return it
	}
	last := it.Changes[len(it.Changes)-1].At
	it.Changes = slices.DeleteFunc(slices.Clone(it.Changes), edits)
	if n := len(it.Changes); n > 0 && it.Wall != 0 {
		it.Wall -= int64(last - it.Changes[n-1].At) // it is the time of the last change
	}
	return it
}

// asBytes turns the entries of structures into entries of bytes, for a client that would find them damaged.
func asBytes(it *FollowItem) *FollowItem {
	it.Entries, it.Changes = slices.Clone(it.Entries), slices.Clone(it.Changes)
	for i := range it.Entries {
		if e := &it.Entries[i]; e.Kind.IsStructure() {
			e.Kind = space.KindBytes
		}
	}
	for i := range it.Changes {
		if c := &it.Changes[i]; c.Kind.IsStructure() {
			c.Kind = space.KindBytes
		}
	}
	return it
}

// Follow implements Service.
func (r *Remote) Follow(ctx context.Context, req FollowRequest, send func(FollowItem) error) error {
	var flags byte
	if req.Elements {
		flags = followElements
	}
	err := errNoNumbered
	if ctx.Value(numberedKey{}) != nil {
		err = r.follow(ctx, CallFollowStructures, appendFollow([]byte{flags | followNumbered}, &req), send)
	}
	if errors.Is(err, errNoNumbered) {
		err = r.follow(ctx, CallFollowStructures, appendFollow([]byte{flags}, &req), send)
	}
	if errors.Is(err, errNoStructures) {
		return r.follow(ctx, CallFollow, appendFollow(nil, &req), send)
	}
	return err
}

// receiveItem returns the next item of a stream, encoded.
func receiveItem(ctx context.Context, kind uint8, recv func(context.Context) ([]byte, error)) (item []byte, err error) {
	for {
		b, err := recv(ctx)
		said, _ := errors.AsType[*wire.Error](err)
		switch {
		case kind == CallFollowStructures && said != nil && strings.HasPrefix(said.Message, "unknown stream"):
			return nil, errNoStructures
		case kind == CallFollowStructures && said != nil && strings.HasPrefix(said.Message, "malformed request"):
			return nil, fmt.Errorf("%w: %w", errNoNumbered, FromWire(err))
		case err != nil || kind == CallFollow || len(b) == 0:
			return b, FromWire(err)
		case b[0] == 0 && item == nil:
			return b[1:], nil
		}
		if item = append(item, b[1:]...); b[0] == 0 {
			return item, nil
		}
	}
}
