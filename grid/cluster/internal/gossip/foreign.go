package gossip

import (
	"fmt"
	"maps"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// foreignTime is for how long a member of another cluster counts after it was last heard of. A seed that
// is not a peer is contacted at least every one and a half rejoinPause, so this spans two attempts.
const foreignTime = 7 * rejoinPause / 2

// refuseForeign returns an error for a member of another cluster, and remembers it if it is alive.
func (d *delegate) refuseForeign(n *memberlist.Node, m *Meta) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	mine, err := decodeMeta(d.mu.meta)
	if err != nil || mine.Cluster.IsZero() || m.Cluster.IsZero() || m.Cluster == mine.Cluster {
		return err
	}
	if n.State == memberlist.StateAlive {
		maps.DeleteFunc(d.mu.foreign, func(_ string, heard time.Time) bool { return time.Since(heard) > foreignTime })
		if who := fmt.Sprintf("%s at %s", m.Member, m.Peer); len(d.mu.foreign) < control.MaxMembers || !d.mu.foreign[who].IsZero() {
			d.mu.foreign[who] = time.Now()
		}
	}
	// The two may have met before one of them had a cluster. Once it is no peer, it is contacted as a seed.
	if p, known := d.mu.peers[n.Name]; known && p.Gossip == addrOf(n) && compareRuns(&p.Meta, m) == 0 {
		delete(d.mu.peers, n.Name)
		wake.Signal(d.changed)
	}
	return fmt.Errorf("cluster: member %q at %s belongs to cluster %s, this one to %s (check the addresses to join)", m.Member, m.Peer, m.Cluster, mine.Cluster)
}

// Foreign returns the members of other clusters that have recently met this one, each as "NAME at ADDRESS",
// in no particular order. They have the same cluster name and gossip key.
func Foreign(g *Gossip) (members []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for who, heard := range g.mu.foreign {
		if time.Since(heard) <= foreignTime {
			members = append(members, who)
		}
	}
	return members
}
