package follow

import (
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
)

// spaceDropped reports whether the stream follows one space and the cluster has dropped it.
// Space ids are assigned in order and never reused.
func (s *followStream) spaceDropped() bool {
	if s.space == 0 {
		return false
	}
	state := s.control()
	_, exists := state.SpaceByID(s.space)
	return !exists && s.space <= state.LastSpace
}

// reportMissedDrop sends a synthetic Dropped change to a subscriber of one space that has read a
// partition to its end and will never see the real one: it started after the drop, was reset past
// it, or the partition never had the space. The change reuses the subscriber's current seq.
func (s *followStream) reportMissedDrop(pl *followCursor, p *group.Hosted) error {
	if s.space == 0 || pl.dropped || p.Has(s.space) || !s.spaceDropped() {
		return nil
	}
	if pl.at.Seq < p.Changelog().Last() {
		return nil // the real change may still come, and wakes the stream when it does
	}
	pl.dropped = true
	return s.changes(pl, []space.Change{{Seq: pl.at.Seq, Op: space.Dropped, Space: s.space}}, p)
}
