package membership

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/control"
)

// errMoments postpones a cold start until all stores are from one backup.
var errMoments = errors.New("cluster: the stores are from different backups")

// restoredMembers returns the members whose stores were restored from a backup of the whole grid, and
// those whose stores have other data.
func restoredMembers(stored map[control.MemberID]StoredGrid) (restored, others []control.MemberID) {
	for _, m := range sortedKeys(stored) {
		if stored[m].Moment != "" {
			restored = append(restored, m)
		} else if !stored[m].Cluster.IsZero() {
			others = append(others, m)
		}
	}
	return restored, others
}

// checkMoments refuses stores that were restored from different backups. A cold start takes the newest
// copy of each partition, which would mix their moments and split transactions.
func checkMoments(stored map[control.MemberID]StoredGrid) error {
	restored, _ := restoredMembers(stored)
	i := slices.IndexFunc(restored, func(m control.MemberID) bool { return stored[m].Moment != stored[restored[0]].Moment })
	if i < 0 {
		return nil
	}
	return fmt.Errorf("%w: member %s has %s, and member %s has %s (restore the same backup for all members)",
		errMoments, restored[0], stored[restored[0]].Moment, restored[i], stored[restored[i]].Moment)
}

// warnOfMixedStores warns if only some stores name a backup. That is not refused, because the others may
// have run since the same restore.
func warnOfMixedStores(stored map[control.MemberID]StoredGrid, log *slog.Logger) {
	if restored, others := restoredMembers(stored); len(restored) > 0 && len(others) > 0 {
		log.Warn("only some stores are from a backup of the whole grid; partitions may start at different moments", "restored", restored, "others", others)
	}
}
