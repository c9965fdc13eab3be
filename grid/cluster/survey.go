package cluster

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// loadWindow is the minimum period over which a partition's command rate is measured.
const loadWindow = 10 * time.Second

// memberSurvey is a member's report on the groups that it leads and the copies that it receives.
type memberSurvey struct {
	Leads     map[GroupID]groupSurvey `json:"leads"`
	Snapshots map[GroupID]scale.Copy  `json:"snapshots"`
	Received  int64                   `json:"received"`
	Stopping  bool                    `json:"stopping"`            // see Node.PrepareStop
	Deploying bool                    `json:"deploying,omitempty"` // its units are not deployed yet
	Memory    control.MemoryUse       `json:"memory,omitzero"`     // from space.LevelGroups on
}

type groupSurvey struct {
	Term    uint64                               `json:"term"`
	Weights map[space.PartitionID]control.Weight `json:"weights"`
	Voters  []string                             `json:"voters"`  // according to raft's configuration
	Current []string                             `json:"current"` // the voters that are up to date
	Waits   string                               `json:"waits"`   // why changes of its replicas are blocked
	Leaving scale.Copy                           `json:"leaving"`
	// NoMemory says that its next replica waits for memory on the member that is to get it.
	NoMemory bool `json:"no_memory,omitempty"`
	// Commits is zero in releases up to 0.7.0.
	Commits scale.Commits `json:"commits,omitzero"`

	leader MemberID
}

// addVoters fills in the voters of a raft group that self leads.
func (led *groupSurvey) addVoters(g *replica.Group, self replica.ServerID) {
	for _, m := range g.Status().Members {
		if !m.Voter {
			continue
		}
		led.Voters = append(led.Voters, m.ID.Member)
		if m.ID == self || g.CaughtUp(m.ID) {
			led.Current = append(led.Current, m.ID.Member)
		}
	}
	slices.Sort(led.Voters)
}

// loadMeter measures the size and command rate of a leadership's partitions. It is accessed only
// between commands.
type loadMeter struct {
	at    time.Time
	loads map[space.PartitionID]float64
}

// weigh returns the weights of the partitions, or nil if the group is closing or ctx has ended.
func (m *loadMeter) weigh(ctx context.Context, h *groupReplica) (weights map[space.PartitionID]control.Weight) {
	_ = h.Raft.Inspect(ctx, func() {
		all := h.FSM.WithFrozen()
		if since := time.Since(m.at); since >= loadWindow {
			m.loads = map[space.PartitionID]float64{}
			for id, p := range all {
				if !m.at.IsZero() {
					m.loads[id] = float64(p.Commands) / since.Seconds()
				}
				p.Commands = 0
			}
			m.at = time.Now()
		}
		weights = map[space.PartitionID]control.Weight{}
		for id, p := range all {
			weights[id] = control.Weight{Bytes: p.Status().Bytes, Load: m.loads[id], Stays: p.Spilled()}
		}
	})
	return weights
}

// surveyCollector collects surveys from the members.
type surveyCollector struct{ n *localNode }

func (sv surveyCollector) own(ctx context.Context) *memberSurvey {
	n := sv.n
	own := &memberSurvey{Leads: map[GroupID]groupSurvey{}, Snapshots: map[GroupID]scale.Copy{}, Received: n.copyThrottle.received.Load()}
	own.Stopping, own.Deploying = n.dismissal.stopping.Load(), n.ext.deploying()
	if n.Cluster.State().Level >= space.LevelGroups {
		own.Memory = n.capacity.MemoryUse()
	}
	if term, leads := n.ControlRaft.Leading(); leads {
		led := groupSurvey{Term: term}
		led.addVoters(n.ControlRaft, n.ControlID)
		own.Leads[ControlGroup] = led
	}
	for _, g := range n.Cluster.State().Groups {
		if r, ok := g.Replica(n.ID); ok && r.Role == Learner {
			own.Snapshots[g.ID] = n.copyThrottle.snapshots[g.ID].view()
		}
		h, l, err := n.leading(g.ID)
		if err != nil {
			continue
		}
		led := groupSurvey{Term: l.Term, Weights: l.loadMeter.weigh(ctx, h), Leaving: h.mover.progress.view()}
		led.addVoters(h.Raft, h.Self)
		_ = h.Raft.Inspect(ctx, func() { led.Commits = h.FSM.SampledCommits() }) // without it there is no advice
		if why := l.loop.exchange.waits.Load(); why != nil {
			led.Waits, led.NoMemory = *why, strings.HasSuffix(*why, lacksMemory)
		}
		own.Leads[g.ID] = led
	}
	return own
}

// surveys holds the reports of the members that answered.
type surveys map[MemberID]*memberSurvey

// all surveys every member that is neither lost nor away.
func (sv surveyCollector) all(ctx context.Context, s *State) surveys {
	ctx, cancel := context.WithTimeout(ctx, reachTime)
	defer cancel()
	all := surveys{}
	var mu sync.Mutex // guards all
	var wg sync.WaitGroup
	for _, id := range membership.KeptMembers(s) {
		if control.IsAway(s, id) {
			continue
		}
		wg.Go(func() {
			if its, err := membership.Ask[memberSurvey](ctx, sv.n.Member, id, rpc.CallSurvey, nil); err == nil {
				mu.Lock()
				defer mu.Unlock()
				all[id] = &its
			}
		})
	}
	wg.Wait()
	return all
}

// group returns the report of a group's leader with the highest term.
func (all surveys) group(g GroupID) (newest groupSurvey) {
	for id, its := range all {
		if led := its.Leads[g]; led.Term > newest.Term {
			newest = led
			newest.leader = id
		}
	}
	return newest
}

// weights returns the weights of all partitions, and whether all of them are known.
func (all surveys) weights(s *State) (weights []control.Weight, whole bool) {
	weights, known := make([]control.Weight, len(s.Table)), make([]bool, len(s.Table))
	for _, g := range s.Groups {
		for p, w := range all.group(g.ID).Weights {
			if int(p) < len(weights) && (!known[p] || s.Table[p] == g.ID) {
				weights[p], known[p] = w, true
			}
		}
	}
	return weights, !slices.Contains(known, false)
}

// commits adds up the leaders' samples of commits.
func (all surveys) commits(s *State) *scale.Commits {
	var sum scale.Commits
	for _, g := range s.Groups {
		led := all.group(g.ID)
		sum.Add(&led.Commits)
	}
	return &sum
}

// usage returns the weights and the members' memory, and whether all of that is known.
func (all surveys) usage(s *State) (u control.Usage, whole bool) {
	u.Memory = map[MemberID]control.MemoryUse{}
	for id, its := range all {
		u.Memory[id] = its.Memory
	}
	u.Weights, whole = all.weights(s)
	return u, whole && !slices.ContainsFunc(s.Members, func(m Member) bool { return m.State == Active && all[m.ID] == nil })
}
