package handle

import (
	"cmp"
	"log/slog"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// WarnMemoryOnly logs, once per space and handle, that a search skipped the archive. Iterators and
// Redis replies cannot carry that warning. A remote handle has no logger, so it uses its units'
// logger or the default one.
func (h *Handle) WarnMemoryOnly(def *space.Definition) {
	if _, warned := h.hints.memoryOnlyWarned.LoadOrStore(def.ID, struct{}{}); !warned {
		log := cmp.Or(h.Log, h.Host.Logger(), slog.Default())
		if def.Source.OnMiss {
			log.Warn("a search leaves out the rows that are not in memory", "space", def.Name, "hint", declared.OnMiss)
			return
		}
		log.Warn("a search leaves out the entries on disk", "space", def.Name, "hint", declared.MemoryOnly)
	}
}
