package cluster

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/gossip"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// sampleTime limits how long a sample waits for busy groups. After that, their contents are
// reported as unknown.
const sampleTime = 300 * time.Millisecond

func (n *localNode) Monitor() *overview.Monitor { return n.monitor }

// monitored answers the Inspect topics that belong to the monitor, and returns nil for others.
func (in inspector) monitored(ctx context.Context, question string) (any, error) {
	m := in.n.monitor
	what, argument, _ := strings.Cut(question, " ")
	after, _ := strconv.ParseUint(argument, 10, 63) // 0, the beginning, if no number is given
	switch what {
	case "overview":
		return m.View(ctx)
	case "history":
		return m.History(int64(after)), nil
	case "events":
		_, err := m.View(ctx) // View also fetches the events
		return m.Events(after), err
	case "hot-keys":
		return in.hotKeys(argument), nil
	case "log":
		return m.Log(after), nil
	case "sample":
		shared, err := m.Sample(ctx)
		if err != nil {
			return nil, err
		}
		s := *shared
		s.Wall = in.n.cfg.Wall()
		return &s, nil
	}
	return nil, nil
}

// Ask implements overview.Source.
func (in inspector) Ask(ctx context.Context, m *overview.Member, what string) ([]byte, error) {
	if m.Name == string(in.n.ID) {
		return in.n.Inspect(ctx, what)
	}
	svc, err := in.n.Links.Service(ctx, m.Name)
	if err != nil {
		return nil, err
	}
	return svc.Inspect(ctx, what)
}

// Sample implements overview.Source.
func (in inspector) Sample() *overview.Sample {
	ctx, cancel := context.WithTimeout(in.n.Ctx, sampleTime)
	defer cancel()
	status, busy := in.statusView(ctx)
	s := &overview.Sample{Ready: status.Ready, Missing: status.Missing, Operations: in.operations()}
	s.Deploying, s.Unready = status.Deploying != "", in.n.unreadyUnits()
	if busy == nil {
		s.Entries = new(int64(status.Entries))
	}
	if in.n.Gossip != nil {
		s.Twins, s.Foreign, s.Emptied = gossip.Twins(in.n.Gossip), gossip.Foreign(in.n.Gossip), in.n.EmptiedByGossip()
		if twin := in.n.TwinAddr(); twin != "" {
			s.Twins[string(in.n.ID)] = twin
		}
	}
	if gate := in.n.security.gate; gate != nil {
		s.Certificate = &overview.Certificate{Trouble: gate.Certs().Status().Alarm}
	}
	s.Limited = in.n.capacity.Evictor.LimitsWithoutEviction()
	s.Views = in.n.views.Stats()
	s.Views = s.Views[:min(len(s.Views), overview.MaxSpaces)]
	var stalled time.Duration
	for _, g := range status.Groups {
		if g.content != nil {
			if g.content.Spaces = in.sizes(g.Group, g.used); !in.sampleJobs(ctx, g.Group, g.content) {
				g.content = nil
			}
		}
		if g.State == stateDiffers {
			g.State = overview.StateDiffers
		}
		stalled = max(stalled, g.raft.Appending)
		s.Groups = append(s.Groups, overview.GroupSample{
			Group: int(g.Group), Role: g.Role, Term: g.Term, Leader: g.Leader, Last: g.Last, State: g.State,
			Differing: partitionNumbers(g.Differing), Copying: partitionNumbers(g.Copying), Queued: g.raft.Waiting, Content: g.content,
		})
	}
	if in.n.Logs != nil {
		s.Disk = &overview.Disk{Dir: in.n.cfg.Dir, Stalled: stalled}
	}
	return s
}

func partitionNumbers(ps []space.PartitionID) (numbers []int) {
	for _, p := range ps {
		numbers = append(numbers, int(p))
	}
	return numbers
}

// usedSpaces returns those of the first overview.MaxSpaces spaces that have had an entry in one of the partitions. Only
// the apply goroutine may call it.
func usedSpaces(partitions map[space.PartitionID]*group.Hosted, s *State) map[space.ID]bool {
	used := map[space.ID]bool{}
	for _, p := range partitions {
		for id := range p.UsedSpaceIDs() {
			if len(s.Spaces) > overview.MaxSpaces && id >= s.Spaces[overview.MaxSpaces].ID {
				break
			}
			used[id] = true
		}
	}
	return used
}

// sizes reads the per-space counters of a group's partitions, concurrently with writes.
func (in inspector) sizes(g GroupID, used map[space.ID]bool) map[string]overview.Size {
	h := in.n.groups[g].Load()
	if h == nil {
		return nil
	}
	sizes := map[string]overview.Size{}
	s := in.n.Cluster.State()
	spaces := s.Spaces
	for i := range min(len(spaces), overview.MaxSpaces) {
		if !used[spaces[i].ID] {
			continue
		}
		var size overview.Size
		for id, p := range h.FSM.All() {
			if int(id) >= len(s.Table) || s.Table[id] != g {
				continue // it is moving, and is counted in the other group
			}
			hidden := int64(p.CountHidden(spaces[i].ID))
			size.Entries, size.Hidden = size.Entries+int64(p.Count(spaces[i].ID))+hidden, size.Hidden+hidden
			size.Bytes += p.Resident(spaces[i].ID)
		}
		if size.Entries > 0 {
			sizes[spaces[i].Name] = size
		}
	}
	return sizes
}

// Agreed implements overview.Source.
func (in inspector) Agreed() *overview.View {
	s := in.n.Cluster.State()
	v := &overview.View{
		Cluster: cmp.Or(in.n.cfg.ClusterName, "spacegrid"), By: string(in.n.ID), Addr: in.n.Addr(),
		Formed: s.Formed(), Level: int(s.Level), Copies: s.Copies, Members: in.agreedMembers(s), Groups: agreedGroups(s),
		Partitions: make([]overview.Partition, len(s.Table)), Spaces: []overview.Space{}, Sinks: []overview.Sink{},
	}
	if v.Formed {
		v.GroupPolicy = groupsSetting(s)
	} else {
		v.Waiting = "this member has yet to hear from the leader of its cluster"
		if why := in.n.Unformed.Load(); why != nil {
			v.Waiting = strings.TrimPrefix(*why, "cluster: ")
		}
	}
	for p, g := range s.Table {
		v.Partitions[p].Group = int(g)
	}
	for _, move := range control.ScaleOf(s).Moves {
		v.Partitions[move.Partition].To = int(move.To)
	}
	for i := range s.Spaces {
		v.Spaces = append(v.Spaces, overview.Space{Name: s.Spaces[i].Name, MemoryLimit: s.Spaces[i].MemoryLimit, Obstacle: obstacleOf(&s.Spaces[i])})
	}
	for _, r := range s.Readers {
		v.Readers = append(v.Readers, overview.NewReader(r.Name, r.Kind))
	}
	for _, k := range s.Sinks {
		v.Sinks = append(v.Sinks, overview.Sink{Name: k.Name, Kind: k.Kind, Required: k.Required, Paused: k.Paused})
	}
	return v
}

// agreedMembers returns the members of the cluster, or the visible peers if it has not formed yet.
func (in inspector) agreedMembers(s *State) []overview.Member {
	members := []overview.Member{}
	for _, m := range s.Members {
		if m.State != Lost {
			absence, _ := control.AbsenceOf(s, m.ID)
			if absence.Problem == control.Stopping {
				absence.Problem = "" // no cause for an alarm
			}
			members = append(members, overview.Member{
				Name: string(m.ID), Place: m.State.String(), Problem: absence.Problem, Peer: m.Peer, RESP: m.RESP, HTTP: m.HTTP, Zone: m.Zone,
			})
		}
	}
	peers := in.n.Peers()
	if !s.Formed() {
		for _, p := range peers {
			members = append(members, overview.Member{Name: string(p.Member), Peer: p.Peer, RESP: p.RESP, HTTP: p.HTTP, Zone: p.Zone})
		}
	} else if in.n.Gossip != nil {
		peers = in.n.Gossip.Members()
	}
	for _, p := range peers {
		if i := slices.IndexFunc(members, func(m overview.Member) bool { return m.Name == string(p.Member) }); i >= 0 {
			m := &members[i]
			m.Version, m.Level, m.Gossip, m.Heard = p.Version, new(int(p.Newest)), p.Status.String(), p.LastAck
			if p.Status == Alive || p.Status == Suspect { // without a leader, the control state keeps old addresses
				m.Peer, m.RESP, m.HTTP = p.Peer, p.RESP, p.HTTP
			}
		}
	}
	return members
}

func agreedGroups(s *State) []overview.Group {
	if !s.Formed() {
		return []overview.Group{}
	}
	groups := []overview.Group{{ID: int(ControlGroup)}}
	for _, m := range s.Members {
		if m.State != Lost {
			groups[0].Replicas = append(groups[0].Replicas, overview.Replica{Member: string(m.ID), Voter: m.Voter})
		}
	}
	for _, g := range s.Groups {
		shown := overview.Group{ID: int(g.ID), Replicas: []overview.Replica{}}
		for _, r := range g.Replicas {
			if newest, _ := g.Replica(r.Member); newest == r {
				shown.Replicas = append(shown.Replicas, overview.Replica{Member: string(r.Member), Voter: r.Role == Voter})
			}
		}
		groups = append(groups, shown)
	}
	return groups
}
