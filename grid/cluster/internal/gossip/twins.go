package gossip

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

// TwinTime is for how long a second process of a member's name counts after it was last heard of.
// It has a full exchange with somebody in every syncInterval.
const TwinTime = 5 * syncInterval / 2

// twin is a process that claims the name of another member. That member never hears of it: nobody
// gossips with its own name.
type twin struct {
	addr         netip.AddrPort
	first, heard time.Time
}

// noteTwin remembers a claim to a name, unless it is an echo of that member's former life.
func (d *delegate) noteTwin(other *memberlist.Node) {
	theirs, err := decodeMeta(other.Meta)
	d.mu.Lock()
	defer d.mu.Unlock()
	p, known := d.mu.peers[other.Name]
	if err != nil || !known || cmp.Or(cmp.Compare(theirs.Incarnation, p.Incarnation), cmp.Compare(theirs.Boot, p.Boot)) < 0 {
		return
	}
	t, now := d.mu.twins[other.Name], time.Now()
	if t.addr != addrOf(other) || now.Sub(t.heard) > TwinTime {
		t = twin{addr: addrOf(other), first: now}
	}
	if t.heard = now; d.mu.twins == nil {
		d.mu.twins = map[string]twin{}
	}
	d.mu.twins[other.Name] = t
}

// Twins returns the addresses of processes that use the name of another member, by that name. One
// that has restarted elsewhere is none: the first of the two has to have answered since.
func Twins(g *Gossip) map[string]string {
	g.mu.Lock()
	defer g.mu.Unlock()
	twins := map[string]string{}
	for name, t := range g.mu.twins {
		switch p := g.mu.peers[name]; {
		case time.Since(t.heard) > TwinTime, p.Gossip == t.addr:
			delete(g.mu.twins, name)
		case p.LastAck.After(t.first):
			twins[name] = t.addr.String()
		}
	}
	return twins
}
