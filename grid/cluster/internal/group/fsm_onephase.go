package group

import (
	"errors"
	"iter"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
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
	// parts serve the first participants of every commit, so they stay in the processor's cache.
	parts [usualParts]space.Scratch
}

// parseOnePhase parses the header that appendStamped wrote behind severalPartitions. It appends a participant for each time.
func parseOnePhase(parser *wire.Parser, to []space.Participant) (space.PartitionID, []space.Participant) {
	home := space.PartitionID(parser.Uvarint())
	for range min(parser.Uvarint(), control.MaxPartitions) {
		to = append(to, space.Participant{Now: space.Time(parser.Varint())})
	}
	return home, to
}

// applyOnePhase applies what appendStamped wrote behind severalPartitions. c is its command, unless that has no operations
// because it is not decoded yet. The reply is empty if the home is not in the group.
func (h *FSM) applyOnePhase(c *space.Command, b []byte) []byte {
	parser := wire.NewParser(b)
	home, to := parseOnePhase(parser, h.onePhase.participants[:0])
	defer func() { // the operations would keep the log entry alive, and the participants a partition that has left
		clear(h.onePhase.command.Ops)
		h.onePhase.command.Ops = h.onePhase.command.Ops[:0]
		clear(to)
		h.onePhase.participants = to
	}()
	err := parser.Err()
	if len(c.Ops) == 0 {
		c = &h.onePhase.command
		err = errors.Join(err, space.DecodeCommand(c, b[len(b)-parser.Len():]))
	}
	if err != nil || len(c.Parts) == 0 || len(to) != 1+len(c.Parts) {
		h.Halt(errors.Join(&control.CorruptError{What: "commit in several partitions"}, err))
		return nil
	}
	if h.Partition(home) == nil {
		return nil
	}
	to[0].Partition = h.Partition(home).Partition
	for i, part := range c.Parts {
		if p := h.Partition(part.Partition); p != nil {
			to[i+1].Partition = p.Partition
		}
	}
	for i := range min(len(to), usualParts) {
		private.Space.UseScratch(&to[i], &h.onePhase.parts[i])
	}
	reply, committed := space.ApplyOnePhase(c, to)
	for i := range to {
		p := to[i].Partition
		if p == nil {
			continue
		}
		if t := h.moves.tap.Load(); t != nil && t.Partition == p.ID() {
			t.note(to[i].Now, space.AppendDecided(private.Space.AppendCheckResults(nil, p), c, i, reply, committed))
		}
		h.noteApplied(h.Partition(p.ID()))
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
