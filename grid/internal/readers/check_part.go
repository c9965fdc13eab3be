package readers

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// checkPartLevel refuses the settings that load a part of a table, while a member of an earlier release may become the host.
func (m *Manager) checkPartLevel(tables []source.Table, old *cluster.Reader) error {
	level, needed := m.router.State().Level, private.Space.LevelNewRows()
	for i := 0; level < needed && i < len(tables); i++ {
		if t := &tables[i]; t.Omits || t.NewRowsOnly || m.movesWhere(t, old) {
			return fmt.Errorf("table %s: omit, load: new-rows and a change of where need level %d, and the grid is at %d (spacegrid upgrade finish)", t.Name, needed, level)
		}
	}
	return nil
}

// movesWhere reports whether an alteration changes which rows of a table that the grid writes are loaded. old is zero for a new reader.
func (m *Manager) movesWhere(t *source.Table, old *cluster.Reader) bool {
	return t.Follow && t.Scanned() && m.hasTable(old, func(before source.Table) bool { return before.Space == t.Space && before.Where != t.Where })
}

func markNewRows(def *space.Definition, t *source.Table) {
	private.Space.SetNewRowsOnly(&def.Source, t.NewRowsOnly)
}
