package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// This file is a group's side of one-phase commit: see space.ApplyOnePhase. In the log, such a command has the
// pseudo partition severalPartitions. Its home follows, then the number of its partitions and the leader's time on
// the clock of each, and then the command.

const (
	severalPartitions space.PartitionID = MaxPartitions + 1
	// usualParts is how many further partitions a commit can have before its proposal allocates.
	usualParts = 8
)

// errPartElsewhere means that the group has the home of a one-phase commit, but not all its other partitions.
var errPartElsewhere = errors.New("cluster: a partition of the transaction is in another group")

// partsOf yields each partition of a command that was sent to home, with its share of the command.
func partsOf(home space.PartitionID, c *space.Command) iter.Seq2[space.PartitionID, space.Command] {
	return func(yield func(space.PartitionID, space.Command) bool) {
		more := yield(home, c.Part(0))
		for i := 0; more && i < len(c.Parts); i++ {
			more = yield(c.Parts[i].Partition, c.Part(i+1))
		}
	}
}

// admitOnePhase is admit for each part of a one-phase commit.
func (h *groupReplica) admitOnePhase(ctx context.Context, l *leadership, sub *Submission, c *space.Command, until time.Time) error {
	if slices.ContainsFunc(c.Parts, func(part space.Part) bool { return part.Partition == sub.Partition }) {
		return &space.Error{Code: space.CodeInvalid, Detail: "a commit that names its home twice"}
	}
	for id, part := range partsOf(sub.Partition, c) {
		p := h.fsm.partition(id)
		switch {
		case p == nil:
			return errPartElsewhere
		case p.Level() < space.LevelOnePhase: // it follows the grid's shortly
			return fmt.Errorf("%w: this commit needs level %d", ErrUnavailable, space.LevelOnePhase)
		}
		if err := h.admitOps(ctx, l, p, &part, len(sub.Command)*len(part.Ops)/len(c.Ops), until); err != nil {
			return err
		}
	}
	return nil
}

// appendStamped appends a command in its log format, stamped with the leader's time at now, and with a commit stamp
// unless that is zero.
func (l *leadership) appendStamped(dst []byte, sub *Submission, now time.Time, commit order.Stamp) []byte {
	var parts []space.Part
	if sub.Partition != groupItself {
		parts = space.PartsOf(make([]space.Part, 0, usualParts), sub.Command)
	}
	if len(parts) == 0 {
		return space.AppendStamped(appendCommand(dst, sub.Partition, l.at(sub.Partition, now), nil), commit, sub.Command)
	}
	dst = binary.AppendUvarint(appendCommand(dst, severalPartitions, 0, nil), uint64(sub.Partition))
	dst = binary.AppendUvarint(dst, uint64(1+len(parts)))
	dst = binary.AppendVarint(dst, int64(l.at(sub.Partition, now)))
	for _, part := range parts {
		dst = binary.AppendVarint(dst, int64(l.at(part.Partition, now)))
	}
	return space.AppendStamped(dst, commit, sub.Command)
}

// onePhaseScratch is the memory that the apply goroutine reuses for one-phase commits.
type onePhaseScratch struct {
	command      space.Command
	participants []space.Participant
}

// applyOnePhase applies what appendStamped wrote behind severalPartitions. The reply is empty if the home is not in
// the group.
func (h *groupFSM) applyOnePhase(partitions map[space.PartitionID]*hostedPartition, b []byte) []byte {
	parser, c, to := wire.NewParser(b), &h.onePhase.command, h.onePhase.participants[:0]
	defer func() { // the operations would keep the log entry alive, and the participants a partition that has left
		clear(c.Ops)
		clear(to)
		h.onePhase.participants = to
	}()
	home := space.PartitionID(parser.Uvarint())
	for range min(parser.Uvarint(), space.MaxParticipants) {
		to = append(to, space.Participant{Now: space.Time(parser.Varint())})
	}
	if err := errors.Join(parser.Err(), space.DecodeCommand(c, b[len(b)-parser.Len():])); err != nil || len(c.Parts) == 0 || len(to) != 1+len(c.Parts) {
		h.halt(errors.Join(&CorruptError{What: "commit in several partitions"}, err))
		return nil
	}
	if partitions[home] == nil {
		return nil
	}
	to[0].Partition = partitions[home].Partition
	for i, part := range c.Parts {
		if p := partitions[part.Partition]; p != nil {
			to[i+1].Partition = p.Partition
		}
	}
	reply, committed := space.ApplyOnePhase(c, to)
	for i := range to {
		p := to[i].Partition
		if p == nil {
			continue
		}
		if t := h.moves.tap.Load(); t != nil && t.partition == p.ID() {
			t.note(to[i].Now, space.AppendDecided(nil, c, i, reply, committed))
		}
		h.noteApplied(partitions[p.ID()])
	}
	return reply
}

// opsIn yields the operations that commands have for those partitions of the group for which wanted holds. It
// decodes only such commands. The operations are valid until the next ones are yielded.
func (h *groupFSM) opsIn(subs []Submission, wanted func(*hostedPartition) bool) iter.Seq2[*hostedPartition, []space.Op] {
	concerns := func(id space.PartitionID) bool {
		p := h.partition(id)
		return p != nil && wanted(p)
	}
	return func(yield func(*hostedPartition, []space.Op) bool) {
		var c space.Command
		for i := range subs {
			others := space.PartsOf(make([]space.Part, 0, usualParts), subs[i].Command)
			if !concerns(subs[i].Partition) && !slices.ContainsFunc(others, func(part space.Part) bool { return concerns(part.Partition) }) ||
				space.DecodeCommand(&c, subs[i].Command) != nil {
				continue
			}
			for id, part := range partsOf(subs[i].Partition, &c) {
				if p := h.partition(id); p != nil && wanted(p) && !yield(p, part.Ops) {
					return
				}
			}
		}
	}
}
