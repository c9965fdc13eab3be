package resp

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// masterViewTTL is how long a masterView is reused. It is short because all clients ask during a failover.
	masterViewTTL = 50 * time.Millisecond
	// masterWait is how long a command waits for an election before it reports that there is no master.
	masterWait = time.Second
	// masterWatchInterval is how often a member with subscribers looks for a new master.
	masterWatchInterval = 250 * time.Millisecond
	// maxMasterNames limits the names that a member announces changes for, beside the configured ones. Beyond it, the
	// one that was asked for longest ago is no longer announced.
	maxMasterNames = 256
	// maxMasterNameBytes limits each name.
	maxMasterNameBytes = 256
)

// masterView is the grid as a sentinel describes it.
type masterView struct {
	members []clusterNode // those with a Redis port
	master  clusterNode
	known   bool // master is valid
	quorum  int
}

// without returns the members other than the named one.
func (v *masterView) without(name string) []clusterNode {
	return slices.DeleteFunc(slices.Clone(v.members), func(m clusterNode) bool { return m.name == name })
}

// chooseMaster picks the leader, or the first live member if the leader has no Redis port. There is none without a
// leader, because this member may then be cut off from the others.
func chooseMaster(members []clusterNode, leader string) (master clusterNode, ok bool) {
	at := slices.IndexFunc(members, func(m clusterNode) bool { return m.name == leader })
	if at < 0 {
		at = slices.IndexFunc(members, func(m clusterNode) bool { return !m.dead })
	}
	if leader == "" || at < 0 {
		return master, false
	}
	master = members[at]
	master.dead = false // raft knows better than gossip
	return master, true
}

// masterFinder finds the member that Sentinel clients should use, and tells subscribers when that changes.
//
// The master is the leader of the raft group that holds the first slot of database 0. So the members agree on it without
// any state of their own, it can reach a quorum, and in a grid of one group its writes need no further hop.
type masterFinder struct {
	commands *Commands
	watching sync.Once

	viewMu sync.Mutex // held during a refresh, so that only one connection refreshes
	until  time.Time
	view   masterView
	named  clusterNode // the last master that was known

	namesMu sync.Mutex
	names   []string // that clients have asked for, the latest last
}

// remember adds a name to those that changes are announced for. Clients ignore the messages for other names.
func (f *masterFinder) remember(name string) {
	f.namesMu.Lock()
	defer f.namesMu.Unlock()
	f.names = append(slices.DeleteFunc(f.names, func(other string) bool { return other == name }), name)
	f.names = slices.Delete(f.names, 0, max(0, len(f.names)-maxMasterNames))
}

// await is current, but waits up to masterWait for a master to be known.
func (f *masterFinder) await(ctx context.Context) masterView {
	for end := time.Now().Add(masterWait); ; {
		if v := f.current(ctx); v.known || !time.Now().Before(end) || !backoff.Pause(ctx, masterViewTTL) {
			return v
		}
	}
}

// current returns a recent view. The first call starts the watch for changes.
func (f *masterFinder) current(ctx context.Context) masterView {
	f.startWatch()
	f.viewMu.Lock()
	defer f.viewMu.Unlock()
	if time.Now().Before(f.until) {
		return f.view
	}
	f.view = f.look(context.WithoutCancel(ctx)) // other connections share the result
	f.until = time.Now().Add(masterViewTTL)
	if f.view.known {
		if f.named != f.view.master && f.named.name != "" {
			f.announce(f.named, f.view.master)
		}
		f.named = f.view.master
	}
	return f.view
}

// look asks this member for the leader, or some replicas of the group if this member is none.
func (f *masterFinder) look(ctx context.Context) (v masterView) {
	g, self := f.commands.grid, f.commands.selfName()
	state := engine.Router(g).State()
	if len(state.Table) == 0 {
		return v
	}
	id := state.Table[0]
	if def, ok := state.Space(grid.DefaultSpace); ok && def.Together {
		id = state.Table[def.PartitionOf(nil, len(state.Table))]
	}
	var replicas []string
	if group, ok := state.Group(id); ok {
		for _, r := range group.Replicas {
			replicas = append(replicas, string(r.Member))
		}
	}
	if v.quorum = len(replicas)/2 + 1; slices.Contains(replicas, self) {
		replicas = []string{self}
	}
	status := clusterStatus{leaders: map[int]string{}, dead: map[string]bool{}}
	for i := 0; i < min(len(replicas), statusMaxMembers) && status.leaders[int(id)] == ""; i++ {
		status.ask(ctx, g, replicas[i])
	}
	for i := range state.Members {
		if m, ok := clusterNodeOf(&state.Members[i]); ok {
			if m.dead = status.dead[m.name]; len(state.Members) == 1 { // it may have no address for peers: see hostOf
				m.host, _, _ = net.SplitHostPort(state.Members[i].RESP) // clusterNodeOf has parsed it
			}
			v.members = append(v.members, m)
		}
	}
	if !siteSealed(g) { // otherwise clients shall ask another site
		v.master, v.known = chooseMaster(v.members, status.leaders[int(id)])
	}
	return v
}

// announce publishes a change of the master to the subscribers of this member. The other members tell their own.
func (f *masterFinder) announce(old, master clusterNode) {
	h := f.commands
	if h.bus == nil {
		return
	}
	f.namesMu.Lock()
	names := slices.Concat(h.config.SentinelNames, f.names)
	f.namesMu.Unlock()
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		h.bus.SendLocal(&pubsub.Message{
			To:      pubsub.Topic{Name: pubsub.SwitchMasterChannel},
			Payload: fmt.Appendf(nil, "%s %s %d %s %d", name, old.host, old.port, master.host, master.port),
		})
	}
}

// startWatch makes the finder refresh its view until the server closes, whenever somebody may be listening. Some clients,
// such as Jedis, ask only once and then rely on the messages.
func (f *masterFinder) startWatch() {
	h := f.commands
	server := h.server.Load()
	if server == nil || h.bus == nil {
		return
	}
	f.watching.Do(func() {
		server.background.Go(func() {
			for backoff.Pause(server.ctx, masterWatchInterval) {
				if s := h.bus.Stats(); s.Channels+s.Patterns > 0 {
					f.current(server.ctx)
				}
			}
		})
	})
}
