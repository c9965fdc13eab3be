package grid

import (
	"slices"

	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// sampleMissingQueues adds to a member's sample the queues that it or its workers claim from, and that have been dropped.
func (g *Grid) sampleMissingQueues(s *overview.Sample) {
	state := g.unguarded.State()
	for _, functions := range g.host.Dispatcher().Functions() {
		for _, f := range functions {
			if _, ok := state.Space(f.Name); !ok && f.Kind == string(hosting.Claim) &&
				len(s.MissingQueues) < overview.MaxSpaces && !slices.Contains(s.MissingQueues, f.Name) {
				s.MissingQueues = append(s.MissingQueues, f.Name)
			}
		}
	}
}
