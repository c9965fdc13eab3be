package main

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// sizeOf returns what decides how the cluster uses another member.
func sizeOf(v *overview.View) scale.Size {
	size := scale.Size{
		Policy: cmp.Or(v.GroupPolicy, scale.Auto), Copies: v.Copies, Partitions: len(v.Partitions),
		Groups: len(v.Groups) - 1, // without the control group
	}
	for _, m := range v.Members {
		if m.Place == scale.Active {
			size.Members++
		}
		size.Zoned = size.Zoned || m.Zone != v.Members[0].Zone
	}
	return size
}

// checkGroups says when transactions need two-phase commit, and how to avoid that.
func checkGroups(v *overview.View) finding {
	size := sizeOf(v)
	groups, holdAll := size.Groups, size.Members <= v.Copies
	f := finding{"groups", foundOK, strconv.Itoa(groups)}
	switch preferOne := v.GroupPolicy == scale.PreferOne; {
	case v.GroupPolicy == scale.Memory && groups == 1:
		f.Says += ", until a member needs half of its memory; spacegrid scale status says what more would give"
	case v.GroupPolicy == scale.Memory:
		f.Says += ", to spread the data; they merge when every member would need less than a third of its memory"
	case v.GroupPolicy == scale.Fewest && groups > size.Fewest():
		f.Says += ", to spread the data; they merge when every member would need less than a third of its memory, and lost ones are removed: spacegrid scale status"
	case v.GroupPolicy == scale.Fewest && groups > 1 && size.Zoned && slices.Contains(slices.Collect(maps.Values(partitionsHeld(v))), int64(size.Partitions)):
		f.Says += ", but a member holds all data; give the zones equally many members"
	case v.GroupPolicy == scale.Fewest:
		f.Says += ", as few as spread the data"
	case holdAll && groups > 1 && (preferOne || v.GroupPolicy == "1"):
		f.Says += ", to be merged into one: spacegrid scale status"
	case holdAll && groups > 1:
		f.Result = foundWarning
		f.Says += ", though every member holds all data; with one, a transaction takes one raft round instead of two-phase commit: " + fewerGroups(v)
	case preferOne && v.Level >= int(space.LevelGroups):
		f.Says += "; " + scale.SplitWarning(v.Copies, holdAll) + "; to keep fewer: " + fewerGroups(v)
	case preferOne:
		f.Says += "; " + scale.SplitWarning(v.Copies, holdAll)
	}
	if v.GroupPolicy == scale.PreferOne && !holdAll && groups == 1 && len(v.Partitions) > 1 { // the split is yet to come
		f.Result = foundWarning
	}
	return f
}

// fewerGroups returns the command that merges the groups at the cluster's level.
func fewerGroups(v *overview.View) string {
	switch preferOne := "spacegrid scale set --groups " + scale.PreferOne; {
	case v.Level < int(space.LevelOnePhase):
		return "after spacegrid upgrade finish, " + preferOne
	case v.Level < int(space.LevelGroups):
		return preferOne
	case v.Level < int(space.LevelIndexChecks):
		return scale.ChooseFewest
	}
	return scale.ChooseMemory
}

// partitionsHeld returns how many partitions each member has a complete replica of. A learner is still receiving its copy.
func partitionsHeld(v *overview.View) map[string]int64 {
	held := map[string]int64{}
	for _, g := range v.Groups {
		partitions := int64(0)
		for _, p := range v.Partitions {
			if p.Group == g.ID {
				partitions++
			}
		}
		for _, r := range g.Replicas {
			if r.Voter {
				held[r.Member] += partitions
			}
		}
	}
	return held
}

// checkData says how much of the data each member holds. Members with equal shares are named together.
func checkData(v *overview.View) finding {
	var shares []int
	held, names := partitionsHeld(v), map[int][]string{}
	for _, m := range v.Members {
		share := scale.Percent(held[m.Name], int64(len(v.Partitions)))
		shares, names[share] = append(shares, share), append(names[share], m.Name)
	}
	slices.Sort(shares)
	var parts []string
	for _, share := range slices.Backward(slices.Compact(shares)) {
		verb := " each hold "
		if len(names[share]) == 1 {
			verb = " holds "
		}
		parts = append(parts, strings.Join(names[share], ", ")+verb+scale.Holding(share))
	}
	return finding{"data", foundOK, strings.Join(parts, "; ")}
}

// checkGrowth says what one more member would add.
func checkGrowth(v *overview.View) finding {
	return finding{"growth", foundOK, sizeOf(v).NextMember()}
}
