package membership

import (
	"bufio"
	"context"
	"errors"
	"io"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// exportChunk is the size in bytes of one item in a partition export stream.
const exportChunk = 64 << 10

// ExportTo streams a partition from the store to another member.
func (ps *PeerServer) ExportTo(ctx context.Context, body []byte, send func([]byte) error) error {
	d := &codec.Decoder{B: body}
	p := space.PartitionID(d.Uint(control.MaxPartitions - 1))
	if err := d.Done(); err != nil {
		return rpc.Malformed(err)
	}
	if ps.cfg.Store == nil {
		return rpc.ToWire(rpc.ErrUnavailable)
	}
	w := bufio.NewWriterSize(writerFunc(func(b []byte) (int, error) { return len(b), send(b) }), exportChunk)
	err := ps.cfg.Store.Export(ctx, p, w)
	if err == nil {
		err = w.Flush()
	}
	if err != nil {
		return rpc.ToWire(err)
	}
	return nil
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// ImportFrom loads a partition from another member's store and starts a new history with it.
func (ps *PeerServer) ImportFrom(ctx context.Context, m control.MemberID, p space.PartitionID, b space.Beginning) (*space.Partition, error) {
	stream, err := ps.ExportOf(ctx, m, p)
	if err != nil {
		return nil, err
	}
	// The rest of the stream is not needed.
	defer func() { _ = stream.Close() }()
	return ps.cfg.Store.Import(ctx, stream, b)
}

// ExportOf opens an export stream of a partition on another member. The caller must close it.
func (ps *PeerServer) ExportOf(ctx context.Context, m control.MemberID, p space.PartitionID) (io.ReadCloser, error) {
	conn, err := ps.connect(ctx, m)
	if err != nil {
		return nil, err
	}
	e := &codec.Encoder{}
	e.Uint(uint64(p))
	stream, err := conn.Stream(ctx, rpc.CallExport, e.B)
	if err != nil {
		return nil, rpc.FromWire(err)
	}
	return &streamReader{ctx: ctx, stream: stream}, nil
}

// streamReader adapts a stream of items to io.Reader.
type streamReader struct {
	ctx    context.Context
	stream *wire.Stream
	rest   []byte
}

// Close discards the unread rest.
func (r *streamReader) Close() error { return r.stream.Close() }

func (r *streamReader) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		item, err := r.stream.Recv(r.ctx)
		if errors.Is(err, io.EOF) {
			return 0, io.EOF
		}
		if err != nil {
			return 0, rpc.FromWire(err)
		}
		r.rest = item
	}
	k := copy(b, r.rest)
	r.rest = r.rest[k:]
	return k, nil
}
