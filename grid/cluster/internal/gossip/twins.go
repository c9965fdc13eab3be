package gossip

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// TwinTime is for how long a second process of a member's name counts after it was last heard of.
// It has a full exchange with somebody in every syncInterval.
const TwinTime = 5 * syncInterval / 2

// followExchanges limits the full exchanges with a member that has moved. The periodic ones remain.
const followExchanges = 10

// twin is a process that claims the name of a member that is known at another address. It is either
// that member after a restart, or a second process. The member never hears of it: nobody gossips with
// its own name.
type twin struct {
	meta         Meta
	addr         netip.AddrPort
	first, heard time.Time
	succeeds     bool // the process at the known address is gone, so the name moves to addr
}

// compareRuns orders two runs of one member.
func compareRuns(a, b *Meta) int {
	return cmp.Or(cmp.Compare(a.Incarnation, b.Incarnation), cmp.Compare(a.Boot, b.Boot))
}

// noteTwin handles a claim to another member's name, unless it is an echo of an earlier run of that member.
//
// memberlist accepts a new address only after the name has been dead for reclaimTime, and has no call
// to change one. So once followMove has confirmed a restart, the address is overwritten in existing.
// That is the library's own record, and its write lock is held during this callback.
func (d *delegate) noteTwin(existing, other *memberlist.Node) {
	theirs, err := decodeMeta(other.Meta)
	d.mu.Lock()
	defer d.mu.Unlock()
	p, known := d.mu.peers[other.Name]
	order := compareRuns(&theirs, &p.Meta)
	if err != nil || !known || order < 0 || order == 0 && addrOf(other) == p.Gossip {
		return
	}
	t, now := d.mu.twins[other.Name], time.Now()
	if t.addr != addrOf(other) || compareRuns(&theirs, &t.meta) > 0 || now.Sub(t.heard) > TwinTime {
		t = twin{meta: theirs, addr: addrOf(other), first: now}
		if order > 0 {
			select {
			case d.moves <- t:
			default: // the library's own rule still applies
			}
		}
	}
	if t.succeeds {
		existing.Addr, existing.Port = slices.Clone(other.Addr), other.Port
	}
	t.heard = now
	d.mu.twins[other.Name] = t
}

// followMove moves a member's name to the address of its later run, as soon as the earlier one is gone.
func (g *Gossip) followMove(t twin) {
	name := string(t.meta.Member)
	if !g.awaitVacancy(&t) {
		return
	}
	g.mu.Lock()
	if latest := g.mu.twins[name]; latest.addr == t.addr {
		latest.succeeds = true
		g.mu.twins[name] = latest
	}
	g.mu.Unlock()
	// The first exchange repeats the claim, and noteTwin changes the address. The second shows the member
	// our outdated record of it, which it refutes with a higher sequence number. Echoes can undo either.
	for range followExchanges {
		g.exchange([]netip.AddrPort{t.addr})
		if p := g.peer(name); compareRuns(&p.Meta, &t.meta) >= 0 || !g.pause() {
			return
		}
	}
}

// awaitVacancy reports whether the process that a twin wants to replace is gone.
//
// A later boot has the member's data directory, so one unanswered ping is proof enough. It keeps a copy
// of that directory from displacing a running member. A new incarnation may be any process with a wrong
// name, so it waits for the failure detector, for up to conflictGrace.
func (g *Gossip) awaitVacancy(t *twin) bool {
	name := string(t.meta.Member)
	for pinged := false; time.Since(t.first) < conflictGrace; pinged = true {
		switch p := g.peer(name); {
		case compareRuns(&t.meta, &p.Meta) <= 0:
			return false // the move is already known
		case p.Status != Alive:
			return true
		case !pinged && p.Incarnation == t.meta.Incarnation:
			if _, err := g.list.Ping(name, net.UDPAddrFromAddrPort(p.Gossip)); err != nil {
				return true
			}
		}
		if !g.pause() {
			return false
		}
	}
	return false
}

func (g *Gossip) peer(name string) Peer {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.peers[name]
}

// pause waits for one round of gossip. It returns false if Close has begun.
func (g *Gossip) pause() bool {
	select {
	case <-g.stop.Done():
		return false
	case <-time.After(spreadInterval):
		return true
	}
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
		case !t.succeeds && p.LastAck.After(t.first):
			twins[name] = t.addr.String()
		}
	}
	return twins
}
