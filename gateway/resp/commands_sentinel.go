package resp

import (
	"cmp"
	"net"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/network/access"
)

// The SENTINEL commands that clients use to find their server. Every member answers as a sentinel. All name the same
// member as the master: see masterFinder. That is only advice, since every member serves
// every key, so a client with an old answer loses nothing.

const (
	// defaultSentinelName is the name that most deployments of Sentinel give their master.
	defaultSentinelName = "mymaster"

	textNoMaster = "UNAVAILABLE This member knows of no leader, so it cannot name a master. Ask another member, or retry in a second."
)

func sentinelCommands() commandSet {
	const flags = adminPlain
	return commandSet{
		specs: []Spec{{"sentinel", -2, 0, noKeys, ServerGroup, "2.8.4", "Commands for clients that are set up for Sentinel.", []Spec{
			{"sentinel|get-master-addr-by-name", 3, flags, noKeys, ServerGroup, "2.8.4", "Returns the address of the member to use, for any name.", nil},
			{"sentinel|help", 2, anytime, noKeys, ServerGroup, "6.2.0", "Lists the subcommands.", nil},
			{"sentinel|master", 3, flags, noKeys, ServerGroup, "2.8.4", "Describes the member to use, for any name.", nil},
			{"sentinel|masters", 2, flags, noKeys, ServerGroup, "2.8.4", "Describes the member to use, under each configured name.", nil},
			{"sentinel|myid", 2, flags, noKeys, ServerGroup, "6.2.0", "Returns the identity of the member.", nil},
			{"sentinel|replicas", 3, flags, noKeys, ServerGroup, "5.0.0", "Returns no replicas, since every member is a master.", nil},
			{"sentinel|sentinels", 3, flags, noKeys, ServerGroup, "2.8.4", "Describes the members other than this one.", nil},
			{"sentinel|slaves", 3, flags, noKeys, ServerGroup, "2.8.0", "Is the older name of SENTINEL REPLICAS.", nil},
		}}},
		actions: map[string]commandAction{
			"sentinel|get-master-addr-by-name": {local: withMaster(sentinelMasterAddr)},
			"sentinel|help":                    {local: help},
			"sentinel|master":                  {local: withMaster(func(cs *connState, name string, v *masterView) { cs.writeMaster(name, v) })},
			"sentinel|masters":                 {local: sentinelMasters},
			"sentinel|myid":                    {local: func(cs *connState, _ Command) { cs.out.BulkString(nodeID(cs.commands.selfName())) }},
			"sentinel|replicas":                {local: withMaster(sentinelReplicas)},
			"sentinel|sentinels":               {local: sentinelPeers},
			"sentinel|slaves":                  {local: withMaster(sentinelReplicas)},
		},
		needs: map[requiredRight]string{
			{access.LoggedIn, onGrid}: `sentinel|get-master-addr-by-name sentinel|help sentinel|master sentinel|masters sentinel|myid
				sentinel|replicas sentinel|sentinels sentinel|slaves`,
		},
	}
}

// withMaster returns the action of a subcommand that takes the name of a master, and fails while none is known.
func withMaster(reply func(cs *connState, name string, v *masterView)) func(*connState, Command) {
	return func(cs *connState, c Command) {
		if len(c.Args[2]) > maxMasterNameBytes {
			cs.error("ERR the name of a master has at most " + strconv.Itoa(maxMasterNameBytes) + " bytes")
			return
		}
		name, finder := string(c.Args[2]), &cs.commands.masters
		finder.remember(name)
		if v := finder.await(cs.ctx); v.known {
			reply(cs, name, &v)
		} else {
			cs.error(textNoMaster)
		}
	}
}

func sentinelMasterAddr(cs *connState, _ string, v *masterView) {
	cs.out.Array(2)
	cs.out.BulkString(cs.hostOf(v.master))
	cs.out.BulkString(strconv.Itoa(v.master.port))
}

// sentinelMasters reports an unknown master as down, and not with an error. Older releases of redis-py ask the next
// sentinel only in that case.
func sentinelMasters(cs *connState, _ Command) {
	h := cs.commands
	v := h.masters.await(cs.ctx)
	if !v.known {
		v.master = clusterNode{name: h.selfName(), port: h.config.Port, dead: true}
	}
	cs.out.Array(len(h.config.SentinelNames))
	for _, name := range h.config.SentinelNames {
		cs.writeMaster(name, &v)
	}
}

func (cs *connState) writeMaster(name string, v *masterView) {
	cs.writeInstance(name, "master", v.master,
		"role-reported", "master",
		"num-slaves", "0",
		"num-other-sentinels", strconv.Itoa(len(v.without(cs.commands.selfName()))),
		"quorum", strconv.Itoa(v.quorum))
}

// sentinelReplicas names none, because every member answers ROLE as a master. Clients that check the role of a replica
// would fail, while without replicas they read from the master.
func sentinelReplicas(cs *connState, _ string, _ *masterView) { cs.out.Array(0) }

// sentinelPeers answers without a master too, because it tells the client whom else to ask.
func sentinelPeers(cs *connState, _ Command) {
	v := cs.commands.masters.current(cs.ctx)
	peers := v.without(cs.commands.selfName())
	cs.out.Array(len(peers))
	for _, m := range peers {
		cs.writeInstance(nodeID(m.name), "sentinel", m)
	}
}

// writeInstance describes a member in a role. more has further fields, each followed by its value.
func (cs *connState) writeInstance(name, flags string, m clusterNode, more ...string) {
	if m.dead {
		flags = "s_down," + flags + ",disconnected"
	}
	fields := append([]string{"name", name, "ip", cs.hostOf(m), "port", strconv.Itoa(m.port), "runid", nodeID(m.name), "flags", flags}, more...)
	cs.out.Map(len(fields) / 2)
	for pair := range slices.Chunk(fields, 2) {
		cs.pair(pair[0], pair[1])
	}
}

// hostOf returns the host of a member. A single member that listens on all addresses knows none of its own, so it
// names the one that the client has reached.
func (cs *connState) hostOf(m clusterNode) string {
	if ip := net.ParseIP(m.host); m.host != "" && (ip == nil || !ip.IsUnspecified()) {
		return m.host
	}
	reached, _, _ := net.SplitHostPort(address(cs.session.client.Local)) // empty after an error
	return cmp.Or(reached, m.host)
}

// selfName returns the name of the member in this process, or "" if there is none.
func (h *Commands) selfName() string {
	if node := h.grid.Node(); node != nil {
		return string(node.Name())
	}
	return ""
}
