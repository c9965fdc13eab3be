package main

import (
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// A copy has a rate and a remaining time only while they are measured.
func TestCopyLines(t *testing.T) {
	got := copyLines(&scale.Status{Copies: []scale.Copy{
		{Group: 1, Member: "d", Total: 2048, Waits: "it replays the log"},
		{Group: 1, Member: "d", Done: 1024, Total: 2048, Rate: 512, Left: 2},
		{Group: 1, Member: "d", Done: 2048, Total: 2048, Rate: 512, Waits: "it catches up"},
		{Group: 2, From: 1, Partition: new(7), Step: scale.StepCompare, Done: 2048, Total: 2048, Rate: 512},
	}})
	want := []string{
		"group 1 to member d: about 2.0 KiB in all; it replays the log",
		"group 1 to member d: 1.0 KiB of 2.0 KiB, 512 B/s, 2s left",
		"group 1 to member d: 2.0 KiB of 2.0 KiB; it catches up",
		"partition 7 from group 1 to 2: 2.0 KiB of 2.0 KiB, past the step compare",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Neither scale status nor doctor says that a learner holds the data that it is receiving.
func TestALearnerHoldsNoData(t *testing.T) {
	lines := holdingLines(&scale.Status{
		NextMember: "next", Members: []scale.Member{{Name: "b", State: scale.Active, Replicas: []int{1}}}, Copies: []scale.Copy{{Group: 1, Member: "b"}},
	})
	if want := "member b holds no data, is receiving a copy"; lines[0] != want {
		t.Errorf("got %q, want %q", lines[0], want)
	}
	v := &overview.View{
		Members: []overview.Member{{Name: "a"}, {Name: "b"}}, Partitions: []overview.Partition{{Group: 1}},
		Groups: []overview.Group{{ID: 1, Replicas: []overview.Replica{{Member: "a", Voter: true}, {Member: "b"}}}},
	}
	if got, want := checkData(v).Says, "a holds all data; b holds no data"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
