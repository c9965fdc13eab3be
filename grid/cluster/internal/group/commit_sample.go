package group

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

const (
	// sampleEvery says of how many commands one is examined. A prime does not fall into step with a caller's loop.
	sampleEvery = 31
	// maxSampled is the size at which a sample is halved, so that it describes recent commits (exponential decay).
	maxSampled = 2048
)

// commitSampler samples how many partitions the commits of a group use. It is no part of the replicated state, and is accessed
// only by the apply goroutine, or between commands.
type commitSampler struct {
	commands uint32
	sample   scale.Commits
	homes    map[space.PartitionID]float64 // the sampled commits by their home
}

// SampledCommits returns the sample of recent commits. Call it between commands.
func (h *FSM) SampledCommits() scale.Commits { return h.commits.sample }

// note is called with each command of the log and each item of a batch, without its partition and its timestamp.
func (s *commitSampler) note(id space.PartitionID, b []byte) {
	if id == Itself || id == batched {
		return
	}
	if s.commands++; s.commands%sampleEvery == 0 {
		s.examine(id, b)
	}
}

func (s *commitSampler) examine(id space.PartitionID, b []byte) {
	if id == severalPartitions {
		parser := wire.NewParser(b)
		id, _ = parseOnePhase(parser, nil)
		b = b[len(b)-parser.Len():]
	}
	var c space.Command
	if space.DecodeCommand(&c, b) != nil || len(c.Ops) == 0 {
		return
	}
	const decision = space.FlagCommit | space.FlagConfirm
	switch first := &c.Ops[0]; {
	case first.Code == space.OpPrepare && first.Flags&decision == decision:
		s.sample.Across++
	case first.Code == space.OpPrepare && first.Flags&space.FlagCommit == 0: // its decision counts
		return
	case slices.ContainsFunc(c.Ops, isClientWrite):
		width, drawn := widthsOf(&c)
		s.sample.Widths[min(width, scale.MaxWidth)-1]++
		s.sample.DrawnWidths[min(drawn, scale.MaxWidth)-1]++
	default:
		return
	}
	s.countHome(id)
}

// countHome ends the count of a commit.
func (s *commitSampler) countHome(id space.PartitionID) {
	if s.homes == nil {
		s.homes = map[space.PartitionID]float64{}
	}
	s.homes[id]++
	s.sample.Busiest = max(s.sample.Busiest, s.homes[id])
	if s.sample.Total() >= maxSampled {
		s.sample.Halve()
		for home := range s.homes {
			s.homes[home] /= 2
		}
	}
}

// isClientWrite leaves out the grid's own commands, and those of sinks and readers.
func isClientWrite(o space.Op) bool { //nolint:gocritic // for slices.ContainsFunc
	switch o.Code {
	case space.OpWrite, space.OpTake, space.OpTakeMatch, space.OpChange, space.OpChangeMatch, space.OpRenew, space.OpStructure,
		space.OpClaim, space.OpClaimMatch, space.OpAck, space.OpNack:
		return true
	default:
		return false
	}
}

// widthsOf returns the number of partitions of a commit, with and without those of new keys: see scale.Commits. A count check
// stands for a search of all partitions.
func widthsOf(c *space.Command) (width, drawn int) {
	for i := range c.Ops {
		if private.Space.Counts(&c.Ops[i]) {
			return scale.MaxWidth, scale.MaxWidth
		}
	}
	drawn = 1
	for i := range c.Parts {
		if !onlyCreates(c.Part(i + 1).Ops) {
			drawn++
		}
	}
	return 1 + len(c.Parts), drawn
}

func onlyCreates(ops []space.Op) bool {
	for i := range ops {
		if o := &ops[i]; o.Code != space.OpWrite && o.Code != space.OpRespond && o.Code != space.OpStep && (o.Code != space.OpCheck || o.Match != 0) {
			return false
		}
	}
	return true
}
