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
	clocks       []space.Time
	participants []space.Participant
	// parts serve the first participants of every commit, so they stay in the processor's cache.
	parts [usualParts]space.Scratch
}

// parseOnePhase parses the header that appendStamped wrote behind severalPartitions. It appends the times to clocks.
func parseOnePhase(parser *wire.Parser, clocks []space.Time) (space.PartitionID, []space.Time) {
	home := space.PartitionID(parser.Uvarint())
	for range min(parser.Uvarint(), control.MaxPartitions) {
		clocks = append(clocks, space.Time(parser.Varint()))
	}
	return home, clocks
}

// applyOnePhase applies what appendStamped wrote behind severalPartitions. c is as for applyParts.
func (h *FSM) applyOnePhase(c *space.Command, b []byte) []byte {
	parser := wire.NewParser(b)
	home, clocks := parseOnePhase(parser, h.onePhase.clocks[:0])
	h.onePhase.clocks = clocks
	return h.applyParts(home, c, parser.Rest(), func(i int, _ space.PartitionID) (space.Time, bool) {
		if i >= len(clocks) {
			return 0, false
		}
		return clocks[i], true
	})
}

// clockFunc returns the leader's time for the ith partition of a commit, and false if the log lacks it.
type clockFunc func(i int, id space.PartitionID) (space.Time, bool)

// applyParts applies a one-phase commit. c is the decoded command, unless it has no operations. The reply is empty if the
// home is not in the group.
func (h *FSM) applyParts(home space.PartitionID, c *space.Command, command []byte, clock clockFunc) []byte {
	to := h.onePhase.participants[:0]
	defer func() { // the operations would keep the log entry alive, and the participants a partition that has left
		clear(h.onePhase.command.Ops)
		h.onePhase.command.Ops = h.onePhase.command.Ops[:0]
		clear(to)
		h.onePhase.participants = to
	}()
	var err error
	if len(c.Ops) == 0 {
		c = &h.onePhase.command
		err = space.DecodeCommand(c, command)
	}

	whole := err == nil && len(c.Parts) > 0
	for i, id := 0, home; whole && i <= len(c.Parts); i++ {
		if i > 0 {
			id = c.Parts[i-1].Partition
		}
		to = append(to, space.Participant{})
		if p := h.Partition(id); p != nil {
			to[i].Partition = p.Partition
		}
		to[i].Now, whole = clock(i, id)
	}
	if !whole {
		h.Halt(errors.Join(&control.CorruptError{What: "commit in several partitions"}, err))
		return nil
	}
	if to[0].Partition == nil {
		return nil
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
