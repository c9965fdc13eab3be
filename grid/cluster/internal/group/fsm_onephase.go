package group

import (
	"errors"
	"iter"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// This file is a group's side of one-phase commit: see space.ApplyOnePhase. In the log, such a command has the
// pseudo partition severalPartitions. Its home follows, then the number of its partitions and the leader's time on
// the clock of each, and then the command.

const severalPartitions space.PartitionID = control.MaxPartitions + 1

// usualParts is how many further partitions a commit can have before its proposal allocates.
const usualParts = 8

// PartsOf yields each partition of a command that was sent to home, with its share of the command.
func PartsOf(home space.PartitionID, c *space.Command) iter.Seq2[space.PartitionID, space.Command] {
	return func(yield func(space.PartitionID, space.Command) bool) {
		more := yield(home, c.Part(0))
		for i := 0; more && i < len(c.Parts); i++ {
			more = yield(c.Parts[i].Partition, c.Part(i+1))
		}
	}
}

// onePhaseScratch is the memory that the apply goroutine reuses for one-phase commits.
type onePhaseScratch struct {
	command      space.Command
	participants []space.Participant
}

// applyOnePhase applies what appendStamped wrote behind severalPartitions. The reply is empty if the home is not in
// the group.
func (h *FSM) applyOnePhase(partitions map[space.PartitionID]*Hosted, b []byte) []byte {
	parser, c, to := wire.NewParser(b), &h.onePhase.command, h.onePhase.participants[:0]
	defer func() { // the operations would keep the log entry alive, and the participants a partition that has left
		clear(c.Ops)
		clear(to)
		h.onePhase.participants = to
	}()
	home := space.PartitionID(parser.Uvarint())
	for range min(parser.Uvarint(), control.MaxPartitions) {
		to = append(to, space.Participant{Now: space.Time(parser.Varint())})
	}
	if err := errors.Join(parser.Err(), space.DecodeCommand(c, b[len(b)-parser.Len():])); err != nil || len(c.Parts) == 0 || len(to) != 1+len(c.Parts) {
		h.Halt(errors.Join(&control.CorruptError{What: "commit in several partitions"}, err))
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
		if t := h.moves.tap.Load(); t != nil && t.Partition == p.ID() {
			t.note(to[i].Now, space.AppendDecided(nil, c, i, reply, committed))
		}
		h.noteApplied(partitions[p.ID()])
	}
	return reply
}

// OpsIn yields the operations that commands have for those partitions of the group for which wanted holds. It
// decodes only such commands. The operations are valid until the next ones are yielded.
func (h *FSM) OpsIn(subs []rpc.Submission, wanted func(*Hosted) bool) iter.Seq2[*Hosted, []space.Op] {
	concerns := func(id space.PartitionID) bool {
		p := h.Partition(id)
		return p != nil && wanted(p)
	}
	return func(yield func(*Hosted, []space.Op) bool) {
		var c space.Command
		for i := range subs {
			others := space.PartsOf(make([]space.Part, 0, usualParts), subs[i].Command)
			if !concerns(subs[i].Partition) && !slices.ContainsFunc(others, func(part space.Part) bool { return concerns(part.Partition) }) ||
				space.DecodeCommand(&c, subs[i].Command) != nil {
				continue
			}
			for id, part := range PartsOf(subs[i].Partition, &c) {
				if p := h.Partition(id); p != nil && wanted(p) && !yield(p, part.Ops) {
					return
				}
			}
		}
	}
}
