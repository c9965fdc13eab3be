package resp

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// With AtomicMSET, a lock in one partition keeps an MSET from all the others.
func TestAtomicMSETOverPartitions(t *testing.T) {
	for atomic, during := range map[bool]string{false: `"new"`, true: "nil"} {
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			p, other := dialConfigured(t, CommandsConfig{Grid: c.Member(1), AtomicMSET: atomic}), dialInMemory(t, c.Member(0))
			commit := prepareWrite(t, c.Member(0), "a", "old")
			replies := p.pipeline(t, "MSET a new b new", "MGET a b")
			time.Sleep(time.Second)
			other.check(t, during, "GET", "b")
			commit()
			if got := replies(); got[0] != "+OK" || got[1] != `["new" "new"]` {
				t.Errorf("atomic %v: %s", atomic, got)
			}
		}, groupstest.PerMember)
	}
}
