package scale

import (
	"fmt"
	"slices"
	"time"
)

// Status is a member's answer to Inspect("scale"). It is about the whole cluster.
type Status struct {
	// Settled says that nobody is away, and that nothing is under way or planned.
	Settled bool `json:"settled"`
	// Safe says that any one member may be stopped.
	Safe     bool     `json:"safe"`
	Settings Settings `json:"settings"`
	// Target is nil until the number of members has been set.
	Target *Target `json:"target,omitempty"`
	// WantedCopies is how many voters each group is to have.
	WantedCopies int      `json:"wanted_copies"`
	Members      []Member `json:"members"`
	Groups       []Group  `json:"groups"`
	Copies       []Copy   `json:"copies"`
	Plan         []Step   `json:"plan"`
	// Hot are the partitions that get more commands than a whole group should.
	Hot []int `json:"hot"`
	// Notes say what holds the plan up, and what an operator could do.
	Notes []string `json:"notes"`
	// Moved counts the moves of partitions since the cluster was formed or started cold.
	Moved uint64 `json:"moved"`
	// NextMember says what one more member would add. Earlier releases leave it empty.
	NextMember string `json:"next_member,omitempty"`
	// MoreGroups says what those would give. It is empty until the leaders have seen enough commits, and in earlier releases.
	MoreGroups string `json:"more_groups,omitempty"`
}

// Target is the number of members that an operator has set. It covers the names Prefix-0 up to
// Prefix-(Members-1), and excludes those with higher ordinals.
type Target struct {
	Members int    `json:"members"`
	Prefix  string `json:"prefix"`
	// Leaving are the excluded members that have not left yet.
	Leaving []string `json:"leaving"`
	// Awaited are the covered names that have yet to join.
	Awaited []string `json:"awaited"`
}

// Settings are those of the whole cluster, as operators write them. In a request, an empty
// one stays as it is.
type Settings struct {
	Groups      string `json:"groups,omitempty"`       // a number, "memory", "fewest", "prefer-one" or "auto"
	LostAfter   string `json:"lost_after,omitempty"`   // a duration, or "never"
	GrowAfter   string `json:"grow_after,omitempty"`   // a duration
	ShrinkAfter string `json:"shrink_after,omitempty"` // a duration
	CopyRate    int64  `json:"copy_rate,omitempty"`    // bytes per second and receiving member
	Moves       string `json:"moves,omitempty"`        // "auto" or "manual"
}

// Words of Settings.
const (
	Auto   = "auto"
	Manual = "manual"
	Never  = "never"
	// PreferOne keeps one group while every member holds all data, and is like Auto beyond that.
	PreferOne = "prefer-one"
	// Fewest keeps as few groups as spread the data.
	Fewest = "fewest"
	// Memory keeps as few groups as the members' memory allows.
	Memory = "memory"
)

// KeepOneGroup is the command that keeps one group with any number of members.
const KeepOneGroup = "spacegrid scale set --groups 1"

// SplitWarning says what members beyond the number of copies cost under PreferOne, and how to avoid it. holdAll says
// that there are no such members yet.
func SplitWarning(copies int, holdAll bool) string {
	if holdAll {
		return fmt.Sprintf("more than %d members would split the group, and transactions across groups are slower", copies)
	}
	return fmt.Sprintf("with more members than copies (%d), transactions across groups need two-phase commit, which is slower "+
		"(%s keeps one group, and leaves the other members without data)", copies, KeepOneGroup)
}

// Member is one member of the cluster.
type Member struct {
	Name      string    `json:"name"`
	State     string    `json:"state"`
	AwaySince time.Time `json:"away_since,omitzero"`
	// Problem is why it gets no new copies though it answers.
	Problem  string `json:"problem,omitempty"`
	Zone     string `json:"zone,omitempty"`
	Voter    bool   `json:"voter"` // in the control group
	Replicas []int  `json:"replicas"`
	Leads    []int  `json:"leads"`
	// Share is the percentage of the partitions that it holds, and Bytes the size of their entries.
	Share int   `json:"share_percent"`
	Bytes int64 `json:"bytes"`
	// NeededMemory and MaxMemory are in bytes, and 0 if they are unknown or there is no limit.
	NeededMemory int64 `json:"needed_memory,omitempty"`
	MaxMemory    int64 `json:"max_memory,omitempty"`
	// Received counts the bytes of snapshots and partitions sent to it since its start.
	Received int64 `json:"received_bytes"`
	// NeededBy lists the groups that have no quorum without it; 0 is the control group. MayStop says
	// that there are none, and that every group has a leader.
	NeededBy []int `json:"needed_by"`
	MayStop  bool  `json:"may_stop"`
	// AvoidsLeading is why it passes its leaderships on, if it does.
	AvoidsLeading string `json:"avoids_leading,omitempty"`
}

// Values of Member.AvoidsLeading.
const (
	LeadersDrained = "drained"
	SlowDisk       = "slow-disk"
)

// States of a Member.
const (
	Active   = "active"
	Draining = "draining"
	Drained  = "drained" // it holds nothing any more
	Leaving  = "leaving" // it is drained, and removed then
	Lost     = "lost"
)

// Group is one group that carries partitions.
type Group struct {
	Group      int      `json:"group"`
	Leader     string   `json:"leader"` // empty: none has answered
	Voters     []string `json:"voters"`
	Partitions int      `json:"partitions"`
	Bytes      int64    `json:"bytes"`
	Commands   float64  `json:"commands_per_second"`
}

// Copy is a replica or a partition on its way.
type Copy struct {
	Kind      string `json:"kind"`
	Group     int    `json:"group"`            // where it arrives
	Member    string `json:"member,omitempty"` // of a replica
	Partition *int   `json:"partition,omitempty"`
	From      int    `json:"from,omitempty"` // the group that a partition leaves
	Step      string `json:"step,omitempty"`
	Done      int64  `json:"bytes_done"`
	Total     int64  `json:"bytes_total"` // of a partition an estimate
	Rate      int64  `json:"bytes_per_second"`
	Left      int64  `json:"seconds_left"`
	Waits     string `json:"waits,omitempty"`
}

// Kinds of a Copy.
const (
	OfReplica   = "replica"
	OfPartition = "partition"
)

// Step is one thing that the cluster is going to do.
type Step struct {
	What  string `json:"what"`
	Bytes int64  `json:"bytes"` // that it copies, about
}

// The steps of a partition's move, in order. Members log each with MoveMessage when it is done.
const (
	StepBegin   = "begin"
	StepCopy    = "copy"
	StepCatchUp = "catch-up"
	StepCompare = "compare"
	StepFreeze  = "freeze"
	StepSeal    = "seal"
	StepDecide  = "decide"
	StepAdopt   = "adopt"
	StepDrop    = "drop"

	MoveMessage = "a partition moves"
)

// Steps lists them.
var Steps = []string{StepBegin, StepCopy, StepCatchUp, StepCompare, StepFreeze, StepSeal, StepDecide, StepAdopt, StepDrop}

// DoneWith reports whether the cluster needs a member no more: it holds nothing, is removed if
// it was to leave, and no replica is missing in its place.
func (s *Status) DoneWith(name string) bool {
	active := 0
	for _, m := range s.Members {
		if m.Name == name && (m.State != Drained && m.State != Lost || m.Voter || len(m.Replicas) > 0) {
			return false
		}
		if m.State == Active {
			active++
		}
	}
	return !slices.ContainsFunc(s.Groups, func(g Group) bool { return len(g.Voters) < min(s.WantedCopies, active) })
}

// LedByOthers reports whether every group has a leader other than the named member.
func (s *Status) LedByOthers(name string) bool {
	return !slices.ContainsFunc(s.Groups, func(g Group) bool { return g.Leader == "" || g.Leader == name })
}
