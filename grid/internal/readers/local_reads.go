package readers

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// markLocalReads gives a definition the local reads of its table. It refuses them while a member of an earlier release,
// which cannot parse that setting, may become the host.
func markLocalReads(def *space.Definition, t *source.Table, level space.Level) error {
	if needed := private.Space.LevelLocalReads(); t.LocalReads && level < needed {
		return invalid(fmt.Errorf("table %s: local_reads needs level %d, and the grid is at %d (spacegrid upgrade finish)", t.Name, needed, level))
	}
	private.Space.SetLocalReads(&def.Source, t.LocalReads)
	return nil
}
