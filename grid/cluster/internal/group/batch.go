package group

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// From levelBatches on, commands that are proposed together are one command of the log, with one place in the proposal queue,
// one reading of each partition's clock and one reply. Its items are validated and installed in turn, each with its own
// identity and commit stamp. So a conflict fails only its item, and a retry finds its reply whether it is batched or not.
//
// A batch has the pseudo partition batched. The number of items follows, then the items, and then pairs of a partition and the
// leader's time on its clock. An item is twice its partition, plus 1 for a one-phase commit, and then its stamped command
// with a length. The reply has those of the items, each with a length.

const (
	batched      space.PartitionID = control.MaxPartitions + 2
	levelBatches                   = space.LevelIndexChecks

	// A batch has minBatchItems at least, because its items are prefetched only together with each other. The upper limits
	// are those of a log entry, which cannot end within a command.
	minBatchItems = PrefetchLeast
	maxBatchItems = 256
	maxBatchBytes = 128 << 10
	// usualReplyBytes is the room that a batch's reply has for each item before it grows.
	usualReplyBytes = 64
)

// partitionSet is a set of partitions as a bitmap.
type partitionSet [control.MaxPartitions / 64]uint64

// add reports whether a partition was missing from the set. A pseudo partition never is.
func (s *partitionSet) add(id space.PartitionID) bool {
	if id >= control.MaxPartitions || s[id/64]&(1<<(id%64)) != 0 {
		return false
	}
	s[id/64] |= 1 << (id % 64)
	return true
}

// batchLength returns how many of the first submissions go into one command of the log, which is 1 if they make no batch.
func batchLength(subs []rpc.Submission, level space.Level) int {
	n := 0
	for size := 0; level >= levelBatches && n < min(len(subs), maxBatchItems) && subs[n].Partition < control.MaxPartitions; n++ {
		if size += len(subs[n].Command); size > maxBatchBytes {
			break
		}
	}
	if n < minBatchItems {
		return 1
	}
	return n
}

// appendBatch appends submissions as a batch, with the leader's time at now. commit returns the commit stamp of each in
// turn, or zero.
func (l *Leadership) appendBatch(dst []byte, subs []rpc.Submission, now time.Time, commit func(i int) order.Stamp) []byte {
	var (
		seen  partitionSet
		parts = make([]space.Part, 0, usualParts)
		used  = make([]space.PartitionID, 0, 2*len(subs))
		stamp = make([]byte, 0, 4*binary.MaxVarintLen64)
	)
	dst = binary.AppendUvarint(AppendCommand(dst, batched, 0, nil), uint64(len(subs)))
	for i := range subs {
		sub := &subs[i]
		parts, stamp = space.PartsOf(parts[:0], sub.Command), space.AppendStamped(stamp[:0], commit(i), nil)
		dst = binary.AppendUvarint(dst, 2*uint64(sub.Partition)+uint64(min(len(parts), 1)))
		dst = binary.AppendUvarint(dst, uint64(len(stamp)+len(sub.Command)))
		dst = append(append(dst, stamp...), sub.Command...)
		for _, part := range append(parts, space.Part{Partition: sub.Partition}) {
			if seen.add(part.Partition) {
				used = append(used, part.Partition)
			}
		}
	}

	for _, id := range used {
		dst = binary.AppendVarint(binary.AppendUvarint(dst, uint64(id)), int64(l.At(id, now)))
	}
	return dst
}

// batchItem is one command of a batch.
type batchItem struct {
	home     space.PartitionID
	onePhase bool
	command  []byte
}

// batchScratch is the memory that the apply goroutine reuses for batches.
type batchScratch struct {
	items  []batchItem
	clocks []space.Time // by partition
	ahead  commandPrefetcher
}

// parse reads what appendBatch wrote behind the pseudo partition.
func (s *batchScratch) parse(b []byte) error {
	parser := wire.NewParser(b)
	for range min(parser.Uvarint(), uint64(len(b))) {
		head := parser.Uvarint()
		s.items = append(s.items, batchItem{space.PartitionID(min(head/2, control.MaxPartitions)), head%2 == 1, parser.Bytes(len(b))})
	}
	for parser.Len() > 0 {
		id := int(min(parser.Uvarint(), control.MaxPartitions))
		if missing := id + 1 - len(s.clocks); missing > 0 {
			s.clocks = append(s.clocks, make([]space.Time, missing)...)
		}
		s.clocks[id] = space.Time(parser.Varint())
	}
	return parser.Err()
}

// clock returns the leader's time for a partition. 0 does not advance its clock.
func (s *batchScratch) clock(id space.PartitionID) space.Time {
	if int(id) >= len(s.clocks) {
		return 0
	}
	return s.clocks[id]
}

// reset drops the items, which would keep the log entry alive.
func (s *batchScratch) reset() {
	clear(s.items)
	s.items, s.clocks = s.items[:0], s.clocks[:0]
	s.ahead.forget()
}

// applyBatch applies the items of a batch in order. If the state machine halts, the reply ends with the last one applied.
func (h *FSM) applyBatch(b []byte) (reply []byte) {
	s := &h.batch
	defer s.reset()
	if err := s.parse(b); err != nil {
		h.Halt(errors.Join(&control.CorruptError{What: "batch of commands"}, err))
		return nil
	}

	reply = slices.Grow(reply, usualReplyBytes*len(s.items))
	for items := s.items; len(items) > 0; {
		n := s.ahead.scanItems(&h.partitions, items)
		for i := 0; i < n && h.Err == nil; i++ {
			reply = wire.AppendBytes(reply, h.applyItem(&items[i], i))
		}
		items = items[n:]
	}
	return reply
}

// applyItem applies the nth item of the last scan. The reply is empty if its partition is not in the group.
func (h *FSM) applyItem(item *batchItem, n int) []byte {
	s := &h.batch
	h.commits.note(item.home, item.command)
	if item.onePhase {
		return h.applyParts(item.home, &s.ahead.commands[n], item.command, func(_ int, id space.PartitionID) (space.Time, bool) {
			return s.clock(id), true
		})
	}
	p := h.Partition(item.home)
	if p == nil {
		return nil
	}
	reply := s.ahead.apply(n, p, s.clock(item.home), item.command)
	h.applyDone(p, s.clock(item.home), item.command)
	return reply
}
