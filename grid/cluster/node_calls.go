package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// memberCall dispatches a request from another member.
func (n *localNode) memberCall(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	switch kind {
	case rpc.CallReport:
		d := &codec.Decoder{B: body}
		g := GroupID(d.Uint(control.GroupLimit))
		if err := d.Done(); err != nil {
			return nil, rpc.Malformed(err)
		}
		return encodeReport(n.report(g), n.cfg.Store != nil), nil
	case rpc.CallPositions:
		return memberViews{n}.answerPositions(ctx, body)
	case rpc.CallDigest:
		return n.answerDigest(ctx, body)
	case rpc.CallQuarantine:
		return nil, n.answerQuarantine(body)
	case rpc.CallLookup:
		return n.answerLookup(ctx, body)
	case rpc.CallBrowseStore:
		return n.answerBrowse(ctx, body)
	case rpc.CallEnforce:
		if n.cfg.Security != nil {
			return nil, n.security.users.enforce(ctx, body)
		}
	case rpc.CallArrival, rpc.CallRoom, rpc.CallSurvey, rpc.CallReach, rpc.CallFarewell, rpc.CallKept, rpc.CallProbeDisk:
		return scaleCalls{n}.answer(ctx, kind, body)
	case rpc.CallConnector:
		return n.connectors.answer(ctx, body)
	case rpc.CallRelay:
		return n.bus.AnswerMember(ctx, body)
	case rpc.CallPressure:
		return n.answerPressure(body)
	case rpc.CallUses:
		return nil, n.evictor.answerUses(body)
	case rpc.CallUse:
		return membership.AnswerWith(body, n.evictor.useOf)
	case rpc.CallStamp, rpc.CallOffer:
		return n.order.answer(ctx, kind, body)
	case rpc.CallClocks:
		return n.answerClocks(), nil
	}
	return n.AnswerPeer(ctx, kind, body)
}

// report returns the store's watermark for each partition of a group, in partition order.
func (n *localNode) report(g GroupID) []space.Watermark {
	h := n.replicaOf(g)
	if h == nil || n.cfg.Store == nil {
		return nil
	}
	marks := n.cfg.Store.Watermarks()
	var out []space.Watermark
	for _, p := range group.SortedPartitions(h.FSM.All()) {
		// The sink id is not needed here, so the field carries the partition id.
		out = append(out, space.Watermark{Sink: space.SinkID(p.ID()), Seq: marks[p.ID()]})
	}
	return out
}

func encodeReport(marks []space.Watermark, keeps bool) []byte {
	e := &codec.Encoder{}
	codec.PutList(e, marks, func(e *codec.Encoder, w *space.Watermark) {
		e.Uint(uint64(w.Sink))
		e.Uint(uint64(w.Seq))
	})
	e.Bool(keeps)
	return e.B
}

// decodeReport decodes a member's store watermarks, and whether it has a store at all.
func decodeReport(b []byte) (marks []space.Watermark, keeps bool, err error) {
	d := &codec.Decoder{B: b}
	marks = codec.List(d, MaxPartitions, func(d *codec.Decoder) space.Watermark {
		return space.Watermark{Sink: space.SinkID(d.Uint(MaxPartitions - 1)), Seq: space.Seq(d.Uint(codec.NoLimit))}
	})
	keeps = d.Bool()
	return marks, keeps, rpc.Damaged(d.Done())
}
