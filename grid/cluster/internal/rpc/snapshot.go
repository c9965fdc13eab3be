package rpc

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/snapshot"
	"github.com/spacegrid/spacegrid/internal/wire"
)

// CallSnapshot carries a snapshot.Request, from space.LevelSnapshots on.
const CallSnapshot uint8 = 27

// Snapshotter is a Service that answers requests about snapshots.
type Snapshotter interface {
	Snapshot(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error)
}

// AskSnapshot sends a request about a snapshot to a member.
func AskSnapshot(ctx context.Context, r *Remote, q *snapshot.Request) (*snapshot.Reply, error) {
	err := checkSpaces(ctx, r, q.Keys, func(k *snapshot.Key) space.ID { return k.Space })
	if err == nil && q.Op == snapshot.OpScan {
		err = r.checkSpace(ctx, q.Space)
	}
	if err != nil {
		return nil, err
	}
	b, err := r.call(ctx, CallSnapshot, q.Encode())
	if err != nil {
		return nil, err
	}
	reply, err := snapshot.DecodeReply(b)
	return reply, Damaged(err)
}

func answerSnapshot(ctx context.Context, s Snapshotter, body []byte) ([]byte, error) {
	q, err := snapshot.DecodeRequest(body)
	if err != nil {
		return nil, Malformed(err)
	}
	reply, err := s.Snapshot(ctx, q)
	if err != nil {
		return nil, err
	}
	return reply.Encode(), nil
}

// The last byte of an encoded Get.
const (
	getPlain   = 0
	getSettled = 1
	getObserve = 2
)

func getMode(get *Get) byte {
	switch {
	case get.Settled:
		return getSettled
	case get.Observe:
		return getObserve
	}
	return getPlain
}

func parseGetMode(p *wire.Parser, get *Get) {
	mode := p.Byte()
	if get.Settled, get.Observe = mode == getSettled, mode == getObserve; mode > getObserve {
		p.Fail(wire.ErrMalformed)
	}
}

// foundObserved is set in the code of an encoded Found that an observation follows.
const foundObserved = 1 << 7

func appendFoundCode(dst []byte, f *Found) []byte {
	o := &f.Observation
	if !o.Valid {
		return append(dst, byte(f.Code))
	}
	dst = wire.AppendBool(append(dst, byte(f.Code)|foundObserved), o.Locked)
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(o.Since)), uint64(o.Seq))
	return binary.AppendVarint(dst, int64(o.Quiet))
}

func parseFoundCode(p *wire.Parser, f *Found) {
	code := p.Byte()
	if f.Code = space.Code(code &^ foundObserved); code&foundObserved != 0 {
		f.Observation = snapshot.Observation{
			Valid: true, Locked: p.Bool(), Since: space.Seq(p.Uvarint()), Seq: space.Seq(p.Uvarint()), Quiet: time.Duration(p.Varint()),
		}
	}
}
