package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// digestRequest asks a replica for its digest of a partition at a mark. Without partition and mark it
// is also the request that quarantines a replica.
type digestRequest struct {
	group       GroupID
	incarnation uint64 // of the addressed replica
	partition   space.PartitionID
	mark        uint64
}

func (q *digestRequest) encode() []byte {
	e := &codec.Encoder{}
	e.Uint(uint64(q.group))
	e.Uint(q.incarnation)
	e.Uint(uint64(q.partition))
	e.Uint(q.mark)
	return e.B
}

func decodeDigestRequest(b []byte) (digestRequest, error) {
	d := &codec.Decoder{B: b}
	q := digestRequest{
		group: GroupID(d.Uint(control.GroupLimit)), incarnation: d.Uint(codec.NoLimit),
		partition: space.PartitionID(d.Uint(MaxPartitions - 1)), mark: d.Uint(codec.NoLimit),
	}
	return q, d.Done()
}

// A response has the digest format, a flag that says whether there is a digest, and the digest.
// Releases with different formats cannot compare their digests.

func encodeDigest(d space.Digest, known bool) []byte {
	e := &codec.Encoder{}
	e.Uint(space.DigestFormat)
	e.Bool(known)
	e.B = append(e.B, d.State[:]...)
	return e.B
}

func decodeDigest(b []byte) (state [16]byte, known bool, err error) {
	d := &codec.Decoder{B: b}
	format := d.Uint(codec.NoLimit)
	if d.Err == nil && format != space.DigestFormat {
		return state, false, nil
	}
	known = d.Bool()
	d.Fixed(state[:])
	if err := d.Done(); err != nil {
		return state, false, rpc.Damaged(err)
	}
	return state, known, nil
}

// replicaForRequest decodes a digestRequest and returns the replica that it addresses.
func (n *localNode) replicaForRequest(body []byte) (*groupReplica, digestRequest, error) {
	q, err := decodeDigestRequest(body)
	if err != nil {
		return nil, q, rpc.Malformed(err)
	}
	h := n.replicaOf(q.group)
	if h == nil || h.Self.Incarnation != q.incarnation {
		return nil, q, rpc.ToWire(&NotLeaderError{Group: q.group})
	}
	return h, q, nil
}

// answerDigest serves a digest request. It waits up to verifyTime for the digest.
func (n *localNode) answerDigest(ctx context.Context, body []byte) ([]byte, error) {
	h, q, err := n.replicaForRequest(body)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTime)
	defer cancel()
	d, known := h.verifier.digests.Wait(ctx, q.partition, q.mark)
	return encodeDigest(d, known), nil
}

// answerQuarantine quarantines this member's replica of a group.
func (n *localNode) answerQuarantine(body []byte) error {
	h, _, err := n.replicaForRequest(body)
	if err == nil {
		h.quarantine(errDiffers)
	}
	return err
}
