package grid

import (
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// AllowMemoryOnlyQuery declares that this run of the transaction intends to search only the entries in memory of a
// space whose rows are loaded on a miss. [Tx.Query] and [Tx.First] never find the other rows. Unless this was called
// first they log a warning, and in a unit's function they raise the alarm query-partial. It changes no result.
func (tx *Tx) AllowMemoryOnlyQuery(spaceName string) {
	if !slices.Contains(tx.memoryOnly, spaceName) {
		tx.memoryOnly = append(tx.memoryOnly, spaceName)
	}
}

// noteMemoryOnly reports a search of a space whose rows are loaded on a miss to the unit's function that runs the
// transaction. It returns true if there is something to report, but no such function.
func (tx *Tx) noteMemoryOnly(def *space.Definition) (unreported bool) {
	if !def.Source.OnMiss || slices.Contains(tx.memoryOnly, def.Name) {
		return false
	}
	task := cmp.Or(tx.handler.task(), hosting.TaskOf(tx.ctx))
	if task != nil {
		task.NotePartial(def.Name)
	}
	return task == nil
}

// warnOfMemoryOnly is noteMemoryOnly with the handle's log as a fallback.
func (s *gridSource) warnOfMemoryOnly(def *space.Definition) {
	if s.tx.noteMemoryOnly(def) {
		s.g.handle.WarnMemoryOnly(def)
	}
}

// samplePartialQueries adds such searches of this member and its workers to its sample, while their spaces are
// still loaded on a miss.
func (g *Grid) samplePartialQueries(s *overview.Sample) {
	state := g.unguarded.State()
	for unit, functions := range g.host.Dispatcher().Functions() {
		for _, f := range functions {
			for _, name := range f.Partial {
				q := overview.PartialQuery{Unit: unit, Function: f.Kind + " " + f.Name, Space: name}
				if def, ok := state.Space(name); ok && def.Source.OnMiss && len(s.Partial) < overview.MaxPartialQueries && !slices.Contains(s.Partial, q) {
					s.Partial = append(s.Partial, q)
				}
			}
		}
	}
}
