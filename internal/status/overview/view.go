package overview

import (
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// View is a grid as one member sees it. The member fills in what the cluster has agreed on and
// what gossip says; the fields after a blank line, here and in the parts, come from samples.
type View struct {
	At      time.Time `json:"at"`
	Cluster string    `json:"cluster"` // its name
	By      string    `json:"by"`      // the member that has made the view
	Addr    string    `json:"addr"`    // at which commands reach that member
	Formed  bool      `json:"formed"`
	Waiting string    `json:"waiting,omitempty"` // why it is not
	Level   int       `json:"level"`
	Copies  int       `json:"copies"`
	// GroupPolicy is the scale setting for the number of groups. Earlier releases leave it empty.
	GroupPolicy string `json:"group_policy,omitempty"`

	Alarms     []Alarm     `json:"alarms"` // the gravest first
	Members    []Member    `json:"members"`
	Groups     []Group     `json:"groups"`
	Partitions []Partition `json:"partitions"` // by number
	Spaces     []Space     `json:"spaces"`
	Sinks      []Sink      `json:"sinks"`
	Readers    []Reader    `json:"readers,omitempty"`
	Units      []Unit      `json:"units,omitempty"`
	Rooms      []Room      `json:"-"`
	Site       *Site       `json:"site,omitempty"` // nil without standby sites
	// Queues and Schedules are absent below level 10, and while no replica of some group answers.
	Queues    []Queue             `json:"queues,omitempty"`
	Schedules []jobstate.Schedule `json:"schedules,omitempty"`
}

// States of a member, and of its replicas.
const (
	stateReady    = "ready"
	stateStarting = "starting"
	stateStopping = "stopping"
	stateSilent   = "no answer"
	stateOK       = "ok"
	stateBehind   = "behind"
	stateCopying  = "copying"

	// StateDiffers is said by the leader of a group whose replicas differ without a majority.
	StateDiffers = "differs"
)

// placeLeaving is the place of a member that is being drained, or has been.
const placeLeaving = "leaving"

// Member is one member. Before there is a cluster it is one that gossip knows.
type Member struct {
	Name    string    `json:"name"`
	Place   string    `json:"place,omitempty"` // in the cluster: active or leaving
	Peer    string    `json:"peer"`
	RESP    string    `json:"resp,omitempty"`
	HTTP    string    `json:"http,omitempty"`
	Zone    string    `json:"zone,omitempty"`
	Version string    `json:"version,omitempty"`
	Level   *int      `json:"level,omitempty"` // the highest that it knows
	Gossip  string    `json:"gossip,omitempty"`
	Problem string    `json:"problem,omitempty"` // why it is given no new replicas
	Heard   time.Time `json:"-"`                 // when it last answered gossip

	State   string  `json:"state"`
	Error   string  `json:"error,omitempty"` // why it does not answer
	Leads   *int    `json:"leads,omitempty"` // partitions
	Entries *int64  `json:"entries,omitempty"`
	Uptime  *int64  `json:"uptime_s,omitempty"`
	Memory  *Memory `json:"memory,omitempty"`
	Disk    *Disk   `json:"disk,omitempty"`

	Admission *admission.Status `json:"admission,omitempty"`

	sample  *Sample       // nil: it does not answer
	refused bool          // nothing listens at its address
	ahead   time.Duration // its clock of this process's, give or take half of askTime
	sync    time.Duration // what a sync of its log took of late
}

// Group is one raft group; 0 is the control group.
type Group struct {
	ID       int       `json:"id"`
	Replicas []Replica `json:"replicas"`

	Leader    string `json:"leader,omitempty"`
	Term      uint64 `json:"term,omitempty"`
	Differs   bool   `json:"differs,omitempty"`
	Differing []int  `json:"differing,omitempty"` // partitions

	last uint64 // where the leader's log ends
}

// Replica is a member's part in a group.
type Replica struct {
	Member string `json:"member"`
	Voter  bool   `json:"voter"`

	State string `json:"state"` // ok, no answer, starting, loading, copying, behind or taken out
}

// Partition is one partition.
type Partition struct {
	Group int `json:"group"`
	To    int `json:"to,omitempty"` // the group that it is moving to

	Entries *int64 `json:"entries,omitempty"`
}

// Space is one space. Its entries are counted once, however many copies there are.
type Space struct {
	Name        string `json:"name"`
	MemoryLimit int64  `json:"memory_limit,omitempty"`

	*Size
	Rates *Rates      `json:"rates,omitempty"`
	Views *SpaceViews `json:"views,omitempty"` // nil for a partitioned space
	// Obstacle is set for a queue whose settings keep it from running its jobs, or from keeping them.
	Obstacle *jobstate.Obstacle `json:"obstacle,omitempty"`
}

// Sink is one sink, over all members that answer.
type Sink struct {
	Name     string `json:"name"`
	Kind     string `json:"kind"`
	Required bool   `json:"required"`
	Paused   bool   `json:"paused"`

	State   string `json:"state"`
	Trouble string `json:"trouble,omitempty"`
	Host    string `json:"host,omitempty"` // the member that runs the producer of a broker
	Flow

	hostTerm uint64              // of Host; members that are behind name an earlier one
	alarms   map[string][]string // the pumps' alarms, and the members that have each
	warning  string              // of the first member that has one
}

// sampleOf returns what a member has said, nil if nothing.
func (v *View) sampleOf(member string) *Sample {
	for i := range v.Members {
		if v.Members[i].Name == member {
			return v.Members[i].sample
		}
	}
	return nil
}

// matters reports whether anything depends on a group: one that is new or retiring is empty.
func (v *View) matters(g *Group) bool {
	return g.ID == 0 || slices.ContainsFunc(v.Partitions, func(p Partition) bool { return p.Group == g.ID })
}

// staying returns how many members may hold replicas, and how many of them answer.
func (v *View) staying() (all, answering int) {
	for _, m := range v.Members {
		if m.Place != placeLeaving {
			if all++; m.sample != nil {
				answering++
			}
		}
	}
	return all, answering
}

// votes returns how many replicas vote, and whose of them do not answer.
func (g *Group) votes() (voters int, silent []string) {
	for _, r := range g.Replicas {
		if r.Voter {
			voters++
			if r.State == stateSilent {
				silent = append(silent, r.Member)
			}
		}
	}
	return voters, silent
}
