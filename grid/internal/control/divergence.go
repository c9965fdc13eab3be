package control

import (
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	kindSetDiverged commandKind = 80
	fieldDiverged   uint64      = 30
)

// SetDiverged records that the replicas of a partition differ without a majority, or
// that they no longer do. The group's leader proposes it, so that the finding outlasts
// its leadership. From space.LevelAtomic on.
type SetDiverged struct {
	Partition space.PartitionID
	Diverged  bool
}

// Diverged returns the partitions whose replicas are known to differ, in ascending
// order. The slice must not be changed.
func Diverged(s *State) []space.PartitionID { return s.diverged }

func (*SetDiverged) kind() commandKind { return kindSetDiverged }

func (c *SetDiverged) encode(e *codec.Encoder) {
	e.Uint(uint64(c.Partition))
	e.Bool(c.Diverged)
}

func (c *SetDiverged) apply(d *draft) Reply {
	if int(c.Partition) >= len(d.Table) {
		return refuse(CodeInvalid, "there is no partition %d", c.Partition)
	}
	switch i, found := slices.BinarySearch(d.diverged, c.Partition); {
	case found == c.Diverged:
	case found:
		d.diverged, d.changed = slices.Concat(d.diverged[:i], d.diverged[i+1:]), true
	default:
		d.diverged, d.changed = slices.Insert(slices.Clone(d.diverged), i, c.Partition), true
	}
	return Reply{}
}

func (s *State) encodeDiverged(e *codec.Encoder) {
	codec.PutList(e, s.diverged, func(e *codec.Encoder, p *space.PartitionID) { e.Uint(uint64(*p)) })
}

func (s *State) checkDiverged() error {
	for i, p := range s.diverged {
		if int(p) >= len(s.Table) || i > 0 && s.diverged[i-1] >= p {
			return errors.New("diverged partitions are not in order")
		}
	}
	return nil
}
