package resp

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// The CLUSTER commands present the partition table in the terms of Redis Cluster. A group's leader
// is the master of its slots, and the group's other members are the replicas. Every member accepts
// every key, so a stale table costs a client an extra hop but never an error.

func clusterActions() map[string]commandAction {
	return map[string]commandAction{
		"cluster|countkeysinslot": {standalone: countKeysInSlot},
		"cluster|help":            {local: help},
		"cluster|info":            {local: clusterInfo},
		"cluster|keyslot":         {local: func(cs *connState, c Command) { cs.out.Int(int64(space.Slot(c.Args[2]))) }},
		"cluster|myid":            {local: func(cs *connState, _ Command) { cs.out.BulkString(nodeID(cs.commands.config.Self)) }},
		"cluster|nodes":           {local: nodesOfCluster},
		"cluster|shards":          {local: clusterShards},
		"cluster|slots":           {local: clusterSlots},
	}
}

// nodesOfCluster answers CLUSTER NODES, with an error unless the grid is reported as a cluster.
// Clients that support both modes probe with this command, treat any successful reply as a cluster,
// and then reject databases and cross-slot keys. Cluster-only clients ask for the slots instead.
func nodesOfCluster(cs *connState, c Command) {
	if !cs.commands.clustered() {
		cs.error("ERR This instance has cluster support disabled")
		return
	}
	clusterNodes(cs, c)
}

// clustered reports whether the grid is presented to clients as a cluster. A grid that is still
// forming counts as one.
func (h *Commands) clustered() bool {
	return h.config.ClusterMode || len(engine.Router(h.grid).State().Members) != 1
}

// clusterWord returns yes if the grid is presented as a cluster, and otherwise no.
func (h *Commands) clusterWord(yes, no string) string {
	if h.clustered() {
		return yes
	}
	return no
}

// nodeID derives a node ID of 40 hexadecimal digits from a member's name.
func nodeID(member string) string {
	sum := sha256.Sum256([]byte(member))
	return hex.EncodeToString(sum[:20])
}

// clusterNode is a member as cluster clients see it.
type clusterNode struct {
	name string
	host string
	port int
	dead bool
}

// clusterNodeOf returns the clusterNode for a member. ok is false if the member has no Redis
// address. For a member that listens on all interfaces, it uses the host by which other members
// reach it.
func clusterNodeOf(m *grid.Member) (x clusterNode, ok bool) {
	host, port, err := net.SplitHostPort(m.RESP)
	n, errPort := strconv.Atoi(port)
	if err != nil || errPort != nil {
		return x, false
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		if peer, _, err := net.SplitHostPort(m.Peer); err == nil {
			host = peer
		}
	}
	return clusterNode{name: string(m.ID), host: host, port: n}, true
}

// slotRange is a contiguous range of slots and its nodes, with the leader first.
type slotRange struct {
	first, last uint16
	holders     []clusterNode
}

// ownership returns the slot ranges in order. Each range belongs to one group. Members without a
// Redis address are omitted.
func (h *Commands) ownership(ctx context.Context) []slotRange {
	state := engine.Router(h.grid).State()
	now := h.status.get(ctx, h)
	members := map[string]clusterNode{}
	for i := range state.Members {
		if m, ok := clusterNodeOf(&state.Members[i]); ok {
			m.dead = now.dead[m.name]
			members[m.name] = m
		}
	}
	var runs []slotRange
	last := 0
	for p, g := range state.Table {
		if def, ok := state.Space(grid.DefaultSpace); ok && def.Together { // every slot leads to its partition
			g = state.Table[def.PartitionOf(nil, len(state.Table))]
		}
		lo, hi := space.SlotRange(space.PartitionID(p), len(state.Table))
		if n := len(runs); n > 0 && int(g) == last {
			runs[n-1].last = hi
			continue
		}
		last = int(g)
		run := slotRange{first: lo, last: hi}
		if group, ok := state.Group(g); ok {
			for _, r := range group.Replicas {
				if m, ok := members[string(r.Member)]; ok {
					run.holders = append(run.holders, m)
				}
			}
		}
		// Replicas are listed in order of leader preference. If no leader is known, the first live
		// replica is reported as the leader.
		leader := now.leaders[int(g)]
		slices.SortStableFunc(run.holders, func(a, b clusterNode) int { return a.rank(leader) - b.rank(leader) })
		runs = append(runs, run)
	}
	return runs
}

// rank orders the nodes of a range: the leader, then other live members, then dead ones.
func (m clusterNode) rank(leader string) int {
	switch {
	case m.dead: // even if no new leader has been elected yet
		return 2
	case m.name == leader:
		return 0
	}
	return 1
}

// byLeader groups the slot ranges by leader, in order of their first slot.
func byLeader(runs []slotRange) [][]slotRange {
	var led [][]slotRange
	for _, run := range runs {
		if len(run.holders) == 0 {
			continue
		}
		i := slices.IndexFunc(led, func(l []slotRange) bool { return l[0].holders[0] == run.holders[0] })
		if i < 0 {
			led = append(led, []slotRange{run})
		} else {
			led[i] = append(led[i], run)
		}
	}
	return led
}

func clusterSlots(cs *connState, _ Command) {
	runs := slices.DeleteFunc(cs.commands.ownership(cs.ctx), func(o slotRange) bool { return len(o.holders) == 0 })
	for i := range runs { // like Redis, omit unusable replicas
		n := len(runs[i].holders)
		for n > 1 && runs[i].holders[n-1].dead {
			n--
		}
		runs[i].holders = runs[i].holders[:n]
	}
	cs.out.Array(len(runs))
	for _, run := range runs {
		cs.out.Array(2 + len(run.holders))
		cs.out.Int(int64(run.first))
		cs.out.Int(int64(run.last))
		for _, m := range run.holders {
			cs.out.Array(4)
			cs.out.BulkString(m.host)
			cs.out.Int(int64(m.port))
			cs.out.BulkString(nodeID(m.name))
			cs.out.Array(0)
		}
	}
}

func clusterShards(cs *connState, _ Command) {
	led := byLeader(cs.commands.ownership(cs.ctx))
	cs.out.Array(len(led))
	for _, runs := range led {
		cs.out.Map(2)
		cs.out.BulkString("slots")
		cs.out.Array(2 * len(runs))
		for _, run := range runs {
			cs.out.Int(int64(run.first))
			cs.out.Int(int64(run.last))
		}
		cs.out.BulkString("nodes")
		holders := runs[0].holders
		cs.out.Array(len(holders))
		for i, m := range holders {
			role := "replica"
			if i == 0 {
				role = "master"
			}
			cs.out.Map(7)
			cs.pair("id", nodeID(m.name))
			cs.out.BulkString("port")
			cs.out.Int(int64(m.port))
			cs.pair("ip", m.host)
			cs.pair("endpoint", m.host)
			cs.pair("role", role)
			cs.out.BulkString("replication-offset")
			cs.out.Int(0)
			health := "online"
			if m.dead {
				health = "fail"
			}
			cs.pair("health", health)
		}
	}
}

func clusterNodes(cs *connState, _ Command) {
	led := byLeader(cs.commands.ownership(cs.ctx))
	var b strings.Builder
	told := map[string]bool{}
	describe := func(m clusterNode, role, master string, runs []slotRange) {
		if told[m.name] {
			return
		}
		told[m.name] = true
		if m.name == cs.commands.config.Self {
			role = "myself," + role
		}
		link := "connected"
		if m.dead {
			role, link = role+",fail", "disconnected"
		}
		fmt.Fprintf(&b, "%s %s:%d@0 %s %s 0 0 1 %s", nodeID(m.name), m.host, m.port, role, master, link)
		for _, run := range runs {
			fmt.Fprintf(&b, " %d-%d", run.first, run.last)
		}
		b.WriteByte('\n')
	}
	for _, runs := range led {
		describe(runs[0].holders[0], "master", "-", runs)
	}
	for _, runs := range led {
		for _, m := range runs[0].holders[1:] {
			describe(m, "slave", nodeID(runs[0].holders[0].name), nil)
		}
	}
	// Clients expect the member that they ask to be listed, even if it has no slots.
	for _, m := range cs.commands.grid.Members() {
		if x, ok := clusterNodeOf(&m); ok && x.name == cs.commands.config.Self {
			describe(x, "master", "-", nil)
		}
	}
	cs.out.Verbatim("txt", b.String())
}

func clusterInfo(cs *connState, _ Command) {
	state := engine.Router(cs.commands.grid).State()
	assigned := 0
	for p, g := range state.Table {
		if g != 0 {
			first, last := space.SlotRange(space.PartitionID(p), len(state.Table))
			assigned += int(last) - int(first) + 1
		}
	}
	word := "ok"
	if assigned < space.Slots {
		word = "fail"
	}
	var b strings.Builder
	infoLine(&b, "cluster_enabled", cs.commands.clusterWord("1", "0"))
	infoLine(&b, "cluster_state", word)
	infoLine(&b, "cluster_slots_assigned", assigned)
	infoLine(&b, "cluster_slots_ok", assigned)
	infoLine(&b, "cluster_slots_pfail", 0)
	infoLine(&b, "cluster_slots_fail", 0)
	infoLine(&b, "cluster_known_nodes", len(state.Members))
	infoLine(&b, "cluster_size", len(state.Groups))
	infoLine(&b, "cluster_current_epoch", state.TableVersion)
	infoLine(&b, "cluster_my_epoch", state.TableVersion)
	cs.out.Verbatim("txt", b.String())
}

// countKeysInSlot counts keys in database 0, the only database in Redis Cluster.
func countKeysInSlot(cs *connState, c Command) {
	slot, ok := integer(c.Args[2])
	if !ok || slot < 0 || slot >= space.Slots {
		cs.error("ERR Invalid slot")
		return
	}
	id, err := cs.spaceOf(0)
	if err != nil {
		cs.replyNoSpace(err, func() { cs.out.Int(0) })
		return
	}
	home, together := engine.Router(cs.commands.grid).State().Home(id)
	if !together {
		home = space.PartitionOfSlot(uint16(slot), cs.commands.grid.Partitions())
	}
	n := int64(0)
	from := grid.Bookmark{Partition: home}
	for done := false; !done && from.Partition == home; {
		var entries []grid.Entry
		var err error
		entries, from, done, err = cs.commands.grid.Page(cs.ctx, id, from, wholePage)
		if err != nil {
			cs.fail(err)
			return
		}
		for _, e := range entries {
			if space.Slot(e.Key) == uint16(slot) {
				n++
			}
		}
	}
	cs.out.Int(n)
}
