package rpc

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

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

// The byte after the key of an encoded Get.
const (
	getPlain   = 0
	getSettled = 1
	getObserve = 2
	getQuery   = 3 // the query follows
	// getUntouched is a flag beside those.
	getUntouched = 1 << 7
)

func appendGetMode(dst []byte, get *Get) []byte {
	var flags byte
	if get.Untouched {
		flags = getUntouched
	}
	switch {
	case get.Query != nil:
		return wire.AppendBytes(append(dst, flags|getQuery), get.Query.Append(nil))
	case get.Settled:
		return append(dst, flags|getSettled)
	case get.Observe:
		return append(dst, flags|getObserve)
	}
	return append(dst, flags|getPlain)
}

func parseGetMode(p *wire.Parser, get *Get) {
	mode := p.Byte()
	get.Untouched, mode = mode&getUntouched != 0, mode&^getUntouched
	if get.Settled, get.Observe = mode == getSettled, mode == getObserve; mode < getQuery {
		return
	}
	q, err := structure.DecodeQuery(p.Bytes(MaxRequestBytes))
	if get.Query = &q; err != nil || mode > getQuery {
		p.Fail(wire.ErrMalformed)
	}
}

// Bits in the code of an encoded Found, which say what follows it.
const (
	foundObserved = 1 << 7
	foundAnswer   = 1 << 6
)

func appendFoundCode(dst []byte, f *Found) []byte {
	if f.Answer != nil {
		return wire.AppendBytes(append(dst, byte(f.Code)|foundAnswer), f.Answer.Append(nil))
	}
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
	if code&foundAnswer != 0 {
		answer, err := structure.DecodeAnswer(p.Bytes(MaxRequestBytes))
		if f.Answer = &answer; err != nil {
			p.Fail(wire.ErrMalformed)
		}
	}
	if f.Code = space.Code(code &^ (foundObserved | foundAnswer)); code&foundObserved != 0 {
		f.Observation = snapshot.Observation{
			Valid: true, Locked: p.Bool(), Since: space.Seq(p.Uvarint()), Seq: space.Seq(p.Uvarint()), Quiet: time.Duration(p.Varint()),
		}
	}
}
