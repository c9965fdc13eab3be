package rpc

import (
	"context"
	"encoding/binary"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Views is the views of a member, as those of other processes use them. Package view encodes the
// requests and answers.
type Views interface {
	Call(ctx context.Context, request []byte) ([]byte, error)
	Stream(ctx context.Context, request []byte, each func([]byte) error) error
}

// ViewOptions adapt a Follow to a view. The stream leaves out the values before changes, and reports
// its position promptly.
type ViewOptions struct {
	// Template and Predicate select entries at the source. One that stops matching is reported as removed.
	Template, Predicate []byte
	// Origins is the space of that name in the definition of an eventual space, to follow its
	// watermarks too. Otherwise it is 0.
	Origins space.ID

	// FirstReplica is the number of replicas that a router skips. It is not sent.
	FirstReplica int
	// Remote is set in a request that came over a connection.
	Remote bool
}

func appendViewOptions(dst []byte, o *ViewOptions) []byte {
	return binary.AppendUvarint(wire.AppendBytes(wire.AppendBytes(dst, o.Template), o.Predicate), uint64(o.Origins))
}

func parseViewOptions(p *wire.Parser) *ViewOptions {
	return &ViewOptions{Template: p.Bytes(space.MaxValueBytes), Predicate: p.Bytes(space.MaxValueBytes), Origins: space.ID(p.Uvarint()), Remote: true}
}

// Views returns the member's views, for requests about one space.
func (r *Remote) Views(about space.ID) Views { return remoteViews{r, about} }

type remoteViews struct {
	r     *Remote
	about space.ID
}

func (v remoteViews) Call(ctx context.Context, request []byte) ([]byte, error) {
	if err := v.r.checkSpace(ctx, v.about); err != nil {
		return nil, err
	}
	return v.r.call(ctx, CallView, request)
}

func (v remoteViews) Stream(ctx context.Context, request []byte, each func([]byte) error) error {
	if err := v.r.checkSpace(ctx, v.about); err != nil {
		return err
	}
	return v.r.stream(ctx, CallViewFeed, request, each)
}

// stream passes the items of a stream to each, until either fails.
func (r *Remote) stream(ctx context.Context, kind uint8, request []byte, each func([]byte) error) error {
	s, err := r.conn.Stream(ctx, kind, request)
	if err != nil {
		return FromWire(err)
	}
	defer func() { _ = s.Close() }() // nothing more can be done about the other end
	for {
		message, err := s.Recv(ctx)
		if err != nil {
			return FromWire(err)
		}
		if err := each(message); err != nil {
			return err
		}
	}
}

// AskPositions sends a CallPositions to the leader of a group, and returns the encoded answer.
func AskPositions(ctx context.Context, r *Remote, g control.GroupID, flush bool) ([]byte, error) {
	return r.call(ctx, CallPositions, wire.AppendBool(binary.AppendUvarint(nil, uint64(g)), flush))
}
