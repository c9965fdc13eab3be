package grid

import (
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// sampleScans adds the most frequent scans of this member and its workers to its sample. It compares them with the
// present indexes, so that the alarm ends as soon as one is added.
func (g *Grid) sampleScans(s *overview.Sample) {
	state := g.unguarded.State()
	for unit, functions := range g.host.Dispatcher().Functions() {
		for _, f := range functions {
			for _, scan := range f.Scans {
				if def, ok := state.Space(scan.Space); ok && scan.LacksIndex(def) {
					s.Scans = overview.AddScan(s.Scans, &overview.Scan{Scan: scan, Unit: unit, Function: f.Kind + " " + f.Name})
				}
			}
		}
	}
	slices.SortFunc(s.Scans, func(a, b overview.Scan) int { return cmp.Compare(b.Count, a.Count) })
	s.Scans = s.Scans[:min(len(s.Scans), overview.MaxScans)]
}
