package grid

import (
	"cmp"
	"log/slog"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/declared"
)

// warnMemoryOnly logs, once for each space and handle, that a search has left out the
// archive: an iterator and a Redis reply have no place for that warning. A remote handle
// has no logger of its own, and uses that of its units or the default one.
func (g *Grid) warnMemoryOnly(def *space.Definition) {
	if _, warned := g.hints.memoryOnlyWarned.LoadOrStore(def.ID, struct{}{}); !warned {
		log := cmp.Or(g.log, g.host.Logger(), slog.Default())
		log.Warn("a search leaves out the entries on disk", "space", def.Name, "hint", declared.MemoryOnly)
	}
}
