package declared

import (
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
)

// MemoryOnly is the warning about searches of a space with a memory limit.
const MemoryOnly = "the space has a memory limit: queries, filtered counts and aggregates see only the entries in memory " +
	"unless they ask for the archive (--archive, ARCHIVE, \"archive\":true, Archive or WithArchive in Go)"

// OnMiss is the warning about searches of a space that loads its rows on a miss.
const OnMiss = "the space loads rows from a database when their key is used: queries, counts, aggregates and watches see only the entries in memory"

// Warning returns all that a description of a space has to warn of, or "".
func Warning(def *space.Definition, partitions int) string {
	warning := Scattered(def, partitions)
	if def.Archives() {
		warning = strings.TrimPrefix(warning+"; "+MemoryOnly, "; ")
	}
	if def.Source.OnMiss {
		warning = strings.TrimPrefix(warning+"; "+OnMiss, "; ")
	}
	return warning
}
