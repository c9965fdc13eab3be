package readers

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// checkPartLevel refuses the settings that load a part of a table, while a member of an earlier release may become the host.
func (m *Manager) checkPartLevel(tables []source.Table) error {
	level, needed := m.router.State().Level, private.Space.LevelNewRows()
	for i := 0; level < needed && i < len(tables); i++ {
		if t := &tables[i]; t.Omits || t.NewRowsOnly {
			return fmt.Errorf("table %s: omit and load: new-rows need level %d, and the grid is at %d (spacegrid upgrade finish)", t.Name, needed, level)
		}
	}
	return nil
}

func markNewRows(def *space.Definition, t *source.Table) {
	private.Space.SetNewRowsOnly(&def.Source, t.NewRowsOnly)
}
