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
