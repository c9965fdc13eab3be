package control

import "slices"

// The marks are parts of a member's memory limit. The gap between them is the hysteresis.
const (
	splitMark = 1.0 / 2
	mergeMark = 1.0 / 3
	// fullMark is where a member refuses writes and copies.
	fullMark = 0.8
	// minRelief is the part of its need by which a split must relieve the fullest member.
	minRelief = 0.05
	// mergeMargin is how many times the data counts that a merge would add to a member. Entries also take
	// changelogs and snapshots, and an estimate that is too low would cause a split after the merge.
	mergeMargin = 2
)

// MemoryUse is the memory that a member needs, and its limit, in bytes. A limit of 0 is none.
type MemoryUse struct {
	Needed int64 `json:"needed"`
	Limit  int64 `json:"limit"`
}

// Usage is what the members have measured. Weights has one element for each partition.
type Usage struct {
	Weights []Weight
	Memory  map[MemberID]MemoryUse
}

// DependsOnMemory reports whether [NextGroups] could change the number of groups. If not, nothing needs
// to be measured.
func DependsOnMemory(s *State) bool {
	active := s.activeMembers()
	return KeepsFewestGroups(s) && (len(s.Groups) > s.mergeFloor() || active > s.Copies && len(s.Groups)*s.Copies%active != 0)
}

// NextGroups returns how many groups a cluster that [KeepsFewestGroups] should have. The caller waits until
// the answer has lasted, and records it with [PlanGroups].
//
// For each of groupCandidates it predicts the need of the fullest member, from the placement and the moves that would
// follow. So it does not split if zones, one large partition or memory that is not data would keep that member full.
func NextGroups(s *State, u Usage) int {
	have, want := len(s.Groups), WantedGroups(s)
	switch {
	case !DependsOnMemory(s), s.activeMembers() == 0, want > have:
		return want
	case want < have && u.fullest(s, want, 1) >= splitMark:
		return have // the data has grown since the merge began
	case want < have, s.scale.Uneven && s.scale.GivenUp.ID == 0:
		return want
	}
	if need := u.fullest(s, have, 1); need >= splitMark {
		return u.split(s, need)
	}
	return u.merge(s)
}

// groupCandidates returns the numbers of groups that the policy chooses from, in ascending order: those that leave members
// without data if it allows them, and those that give each member one replica, two, and so on up to one group per member.
func (s *State) groupCandidates() (all []int) {
	active := s.activeMembers()
	for groups := s.leastGroups(active); groups < s.groupsWith(active, 1); groups++ {
		all = append(all, groups)
	}
	for replicas := 1; replicas <= s.Copies; replicas++ {
		all = append(all, s.groupsWith(active, replicas))
	}
	return all
}

// split returns the fewest groups that take the fullest member below splitMark, or else those that relieve it most.
// It does not make room for a missing replica at the price of filling the members.
func (u Usage) split(s *State, need float64) int {
	best, most := len(s.Groups), fullMark
	for _, use := range u.Memory {
		if use.Limit > 0 {
			most = max(most, float64(use.Needed)/float64(use.Limit))
		}
	}
	for _, groups := range s.groupCandidates() {
		if groups <= best || need < splitMark {
			continue
		}
		if then := u.fullest(s, groups, 1); then <= need*(1-minRelief) && then < most {
			best, need = groups, then
		}
	}
	return best
}

// merge returns the fewest groups with which every member stays below mergeMark.
func (u Usage) merge(s *State) int {
	for _, candidate := range s.groupCandidates() {
		groups := max(s.mergeFloor(), candidate)
		if groups < len(s.Groups) && u.fullest(s, groups, mergeMargin) < mergeMark {
			return groups
		}
	}
	return len(s.Groups)
}

// fullest predicts the highest part of its limit that a member needs with so many groups. Data that a
// member gains counts margin times.
func (u Usage) fullest(s *State, groups int, margin int64) (most float64) {
	table := s.tableAhead()
	if groups != len(s.Groups) || s.scale.Uneven {
		for _, m := range Balance(s, groups, u.Weights) {
			table[m.Partition] = m.To
		}
	}
	now := s.layout(len(s.Groups))
	held, then := u.held(now, s.Table), u.held(s.layoutWith(groups), table)
	if groups < len(s.Groups) {
		// Replicas are balanced only after the last group is retired, so the peak may come before that.
		for m, bytes := range u.held(now, table) {
			then[m] = max(then[m], bytes, held[m])
		}
	}
	for m, id := range now.ids {
		if use := u.Memory[id]; use.Limit > 0 {
			gain := then[m] - held[m]
			most = max(most, float64(use.Needed+max(gain, margin*gain))/float64(use.Limit))
		}
	}
	return most
}

// held returns the bytes of data on each member of a layout.
func (u Usage) held(l *layout, table []GroupID) []int64 {
	bytes := make([]int64, len(l.ids))
	for p, g := range table {
		for _, m := range l.groups[g-1] {
			bytes[m] += u.Weights[p].Bytes
		}
	}
	return bytes
}

// layoutWith returns where the replicas end up if groups are added or retired until there are so many.
func (s *State) layoutWith(groups int) *layout {
	kept := *s
	kept.Groups = slices.Clip(s.Groups[:min(groups, len(s.Groups))])
	l := kept.layout(len(kept.Groups))
	for l.arrange(s.Copies); len(l.groups) < groups; l.arrange(s.Copies) {
		l.groups = append(l.groups, nil)
	}
	return l
}
