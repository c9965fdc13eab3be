package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/status/cost"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// A cluster in which no member is ready is a grave finding, and one with some ready members a warning.
func TestDoctorRatesReadyMembers(t *testing.T) {
	for state, want := range map[string]string{"starting": foundGrave, "ready": foundWarning} {
		v := &overview.View{Formed: true, Members: []overview.Member{{State: state}, {State: "no answer"}}}
		if got := checkCluster(v); got.Result != want {
			t.Errorf("%s is rated %s, want %s", got.Says, got.Result, want)
		}
	}
}

// Doctor warns of groups that could be one, and of a split that is to come. It names the command for each.
func TestDoctorRatesGroups(t *testing.T) {
	for name, x := range map[string]struct {
		level, members, groups int
		policy, result, says   string
	}{
		"new":           {13, 3, 1, "prefer-one", foundOK, "more than 3 members would split"},
		"upgraded":      {13, 3, 3, "auto", foundWarning, "commit: spacegrid scale set --groups prefer-one"},
		"not upgraded":  {11, 3, 3, "", foundWarning, "after spacegrid upgrade finish, spacegrid scale set --groups prefer-one"},
		"merging":       {13, 3, 2, "prefer-one", foundOK, "to be merged"},
		"before split":  {13, 4, 1, "prefer-one", foundWarning, "spacegrid scale set --groups 1"},
		"after split":   {13, 4, 4, "prefer-one", foundOK, "two-phase commit"},
		"fewest":        {20, 4, 1, "fewest", foundOK, "1, as few as spread the data"},
		"spread":        {20, 4, 4, "fewest", foundOK, "less than a third of its memory"},
		"not told":      {20, 4, 4, "prefer-one", foundOK, "spacegrid scale set --groups fewest"},
		"told auto":     {20, 3, 3, "auto", foundWarning, "commit: spacegrid scale set --groups fewest"},
		"memory":        {25, 9, 1, "memory", foundOK, "1, until a member needs half of its memory"},
		"short of it":   {25, 9, 2, "memory", foundOK, "less than a third of its memory"},
		"auto at 25":    {25, 3, 3, "auto", foundWarning, "commit: spacegrid scale set --groups memory"},
		"kept together": {13, 4, 1, "1", foundOK, "1"},
	} {
		v := &overview.View{
			Level: x.level, Copies: 3, GroupPolicy: x.policy, Members: []overview.Member{{Place: "leaving"}},
			Groups: make([]overview.Group, 1+x.groups), Partitions: make([]overview.Partition, 8),
		}
		for range x.members {
			v.Members = append(v.Members, overview.Member{Place: "active"})
		}
		if got := checkGroups(v); got.Result != x.result || !strings.Contains(got.Says, x.says) {
			t.Errorf("%s: %+v, want %s with %q", name, got, x.result, x.says)
		}
	}
}

// Doctor names the members by their share of the data. A vote in the control group is no data.
func TestDoctorSaysWhoHoldsData(t *testing.T) {
	on := func(members ...string) (rs []overview.Replica) {
		for _, m := range members {
			rs = append(rs, overview.Replica{Member: m, Voter: true})
		}
		return rs
	}
	v := &overview.View{
		Members:    []overview.Member{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}},
		Groups:     []overview.Group{{ID: 0, Replicas: on("a", "b", "c", "d")}, {ID: 1, Replicas: on("b", "c")}, {ID: 2, Replicas: on("c", "d")}},
		Partitions: []overview.Partition{{Group: 1}, {Group: 2}},
	}
	if got, want := checkData(v).Says, "c holds all data; b, d each hold 50% of the partitions; a holds no data"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// Doctor names the functions whose commits often span groups, the worst first, and each with its spaces.
func TestDoctorNamesCommitsAcrossGroups(t *testing.T) {
	unit := func(spans ...cost.Spans) (s unitload.Signal) {
		for i, x := range spans {
			s.Functions = append(s.Functions, dispatch.Function{Kind: "handler", Name: fmt.Sprint("m", i), Spans: x})
		}
		return s
	}
	rare, few := cost.Spans{Runs: 100, Across: 5, Spaces: map[string]uint64{"log": 5}}, cost.Spans{Runs: 2, Across: 2}
	half := cost.Spans{Runs: 100, Across: 50, Spaces: map[string]uint64{"orders": 50}}
	all := cost.Spans{Runs: 200, Across: 200, Spaces: map[string]uint64{"customers": 100, "seats": 200}}
	for _, x := range []struct {
		unit unitload.Signal
		want []finding
	}{
		{unit(few), nil},
		{unit(rare, few), []finding{{spanCheck, foundOK, "those of the units' functions mostly stay in one group"}}},
		{unit(rare, half, all), []finding{
			{spanCheck, foundWarning, "handler m2 of unit sale spans groups in 100% of its runs, because of seats (100%), customers (50%)"},
			{spanCheck, foundWarning, "handler m1 of unit sale spans groups in 50% of its runs, because of orders (50%)"},
			{spanCheck, foundWarning, spanAdvice},
		}},
	} {
		if got := checkSpans(map[string]unitload.Signal{"sale": x.unit}); !slices.Equal(got, x.want) {
			t.Errorf("%v, want %v", got, x.want)
		}
	}
	many := checkSpans(map[string]unitload.Signal{"sale": unit(slices.Repeat([]cost.Spans{half}, maxSpanFindings+2)...)})
	if len(many) != maxSpanFindings+1 || !strings.HasPrefix(many[maxSpanFindings].Says, "so do those of 2 more") {
		t.Errorf("%v", many)
	}
}
