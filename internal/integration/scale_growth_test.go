package integration_test

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// The next member adds a copy, a group or processor time, as the policy has it.
func TestWhatTheNextMemberAdds(t *testing.T) {
	for _, x := range []struct {
		policy          string
		members, groups int
		says            string
	}{
		{scale.Fewest, 2, 1, "a copy of all data"},
		{scale.Fewest, 3, 1, "methods and ports; it holds no data until a member is lost or needs half of its memory; 3 more members add a group"},
		{scale.Fewest, 4, 1, "2 more members add a group"},
		{scale.Fewest, 5, 1, "the next member adds a group, and so capacity for writes and memory"},
		{scale.Fewest, 4, 4, "takes over some of the data"},
		{scale.Fewest, 26, 8, "until it replaces a lost member"},
		{scale.Memory, 5, 1, "methods and ports; it holds no data until a member is lost or needs half of its memory"},
		{scale.Memory, 4, 4, "takes over some of the data"},
		{scale.PreferOne, 3, 1, "the next member adds a group"},
		{"1", 5, 1, "until it replaces a lost member"},
		{"2", 4, 2, "takes over some of the data"},
	} {
		if got := (scale.Size{Policy: x.policy, Members: x.members, Copies: 3, Groups: x.groups, Partitions: 8}).NextMember(); !strings.Contains(got, x.says) {
			t.Errorf("%+v: %s", x, got)
		}
	}
}

// More groups are advised only for commits that would mostly stay in one.
func TestWhatMoreGroupsWouldGive(t *testing.T) {
	type widths = [scale.MaxWidth]float64
	one, two, all := widths{100}, widths{1: 100}, widths{scale.MaxWidth - 1: 100}
	for name, x := range map[string]struct {
		policy          string
		members, groups int
		commits         scale.Commits
		begins, ends    string
	}{
		"one partition":  {scale.Memory, 9, 1, scale.Commits{Widths: one, DrawnWidths: one}, "more groups would help: with 3 groups on 9 members, 0% ", "3.0 times as many: " + scale.ChooseFewest},
		"few members":    {scale.Fewest, 4, 1, scale.Commits{Widths: one, DrawnWidths: one}, "more groups would help: with 2 groups on 6 members, 0% ", "2.0 times as many"},
		"two partitions": {scale.Memory, 6, 1, scale.Commits{Widths: two, DrawnWidths: two}, "more groups would not help: with 2 groups on 6 members, 50% ", "0.8 times as many"},
		"a new key":      {scale.Memory, 6, 1, scale.Commits{Widths: two, DrawnWidths: one}, "more groups would not help", "it is 0% and 2.0 times: " + scale.ChooseFewest},
		"a search":       {scale.Memory, 6, 1, scale.Commits{Widths: all, DrawnWidths: all}, "more groups would not help: with 2 groups on 6 members, 99% ", "0.5 times as many"},
		"split already":  {"2", 9, 2, scale.Commits{Widths: one, DrawnWidths: one, Across: 100}, "more groups would help: with 3 groups on 9 members, 50% ", "1.5 times as many: " + scale.ChooseFewest},
		"a hot key":      {scale.Memory, 6, 1, scale.Commits{Widths: one, DrawnWidths: one, Busiest: 90}, "more groups would not help: one partition has 90% ", "commits"},
		"a warm key":     {scale.Memory, 9, 1, scale.Commits{Widths: one, DrawnWidths: one, Busiest: 50}, "more groups would help", "2.0 times as many: " + scale.ChooseFewest},
		"few commits":    {scale.Memory, 6, 1, scale.Commits{Widths: widths{10}}, "", ""},
		"no partition":   {"8", 30, 8, scale.Commits{Widths: one}, "", ""},
	} {
		got := scale.Size{Policy: x.policy, Members: x.members, Copies: 3, Groups: x.groups, Partitions: 8}.MoreGroups(&x.commits)
		if !strings.HasPrefix(got, x.begins) || !strings.HasSuffix(got, x.ends) || (got == "") != (x.begins == "") {
			t.Errorf("%s: %s", name, got)
		}
	}
}
