package readers

import (
	"context"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// A host's periodic work reads the database only if that may have changed, as with a conditional request. The probe reads
// the stamps once a second, and all other work uses those. A wait for the reader does not rely on them.

// stampAge is how old the stamps may be that other work than the probe uses. It leaves the probe time for its queries.
const stampAge = probeEvery * 3 / 2

// stamps returns the recent stamps of the database. They are zero if it has none, or is away.
func (db *database) stamps(ctx context.Context) source.Stamps { return db.stampsWithin(ctx, stampAge) }

func (db *database) stampsWithin(ctx context.Context, maxAge time.Duration) source.Stamps {
	stamper, ok := db.Source.(source.Stamper)
	if !ok {
		return source.Stamps{}
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	stamps, _ := stamper.Stamps(ctx, maxAge) // the work is then done, and reports its own error
	return stamps
}

// lastStamp is the stamp from before some work that need not be repeated while it stays the same. The zero value has none.
type lastStamp struct{ stamp string }

// covers reports whether the work has been done at a stamp.
func (s *lastStamp) covers(stamp string) bool { return stamp != "" && stamp == s.stamp }

// record notes that work has been done after a stamp. Unless it is complete, it is repeated.
func (s *lastStamp) record(stamp string, complete bool) {
	s.stamp = ""
	if complete {
		s.stamp = stamp
	}
}

// definitionsStamp extends the stamp of the catalog to the definitions of the spaces.
func (r *run) definitionsStamp(stamps source.Stamps) string {
	if stamps.Catalog == "" {
		return ""
	}
	return fmt.Sprint(r.router.State().Version, " ", stamps.Catalog)
}
