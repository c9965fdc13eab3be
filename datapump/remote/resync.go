package remote

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// resync is one replacement under way. It ends with its connection.
type resync struct {
	s    *Sink
	conn *wire.Conn
	id   uint64 // on that connection

	partition space.PartitionID
}

// BeginResync implements datapump.Resyncer.
func (s *Sink) BeginResync(ctx context.Context, to datapump.Target) (datapump.Resync, error) {
	reply, conn, err := s.feed(ctx, nil, callBegin, func(dst []byte) []byte { return appendTarget(dst, &to) })
	if err != nil {
		return nil, err
	}
	p := wire.NewParser(reply)
	r := &resync{s: s, conn: conn, id: p.Uvarint(), partition: to.Partition}
	return r, p.End()
}

// call carries out a request about this resync.
func (r *resync) call(ctx context.Context, kind uint8, body wire.Body) error {
	_, _, err := r.s.feed(ctx, r.conn, kind, func(dst []byte) []byte { return body(binary.AppendUvarint(dst, r.id)) })
	return err
}

// Write implements datapump.Resync.
func (r *resync) Write(ctx context.Context, def *space.Definition, entries []space.Entry) error {
	if def.Together || slices.ContainsFunc(entries, func(e space.Entry) bool { return e.Kind.IsStructure() }) {
		if err := r.s.checkElements(ctx, r.partition); err != nil {
			return err
		}
	}
	if r.s.legacy() {
		bare := def.Bare()
		def = &bare
	}
	return r.call(ctx, callWrite, func(dst []byte) []byte { return appendStep(dst, def, entries) })
}

// Finish implements datapump.Resync.
func (r *resync) Finish(ctx context.Context, dead []datapump.DeadLetter) error {
	if r.s.legacy() {
		dead = legacyLetters(dead)
	}
	return r.call(ctx, callFinish, func(dst []byte) []byte { return appendLetters(dst, dead) })
}

// Abort implements datapump.Resync. Without an answer the connection is closed,
// which gives the resync up as well.
func (r *resync) Abort() {
	ctx, cancel := context.WithTimeout(r.s.life, abortTimeout)
	defer cancel()
	_ = r.call(ctx, callAbort, wire.Bytes(nil))
}
