package serve

import (
	"errors"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// groupsFlag is the value of --groups: a number, or the name of a policy. It sets grid.Config.Groups.
type groupsFlag struct {
	groups *int
	policy string // empty for a number
}

func (f *groupsFlag) Set(text string) error {
	policies := map[string]int{scale.Memory: 0, scale.Fewest: cluster.GroupsFewest, scale.PreferOne: cluster.GroupsPreferOne, scale.Auto: cluster.GroupsAuto}
	if groups, named := policies[text]; named {
		*f.groups, f.policy = groups, text
		return nil
	}
	groups, err := strconv.ParseInt(text, 0, 0) // as other flags read a number
	if err != nil {
		return errors.New("write a number, memory, fewest, prefer-one or auto")
	}
	*f.groups, f.policy = int(groups), ""
	return nil
}

func (f *groupsFlag) String() string {
	if f.policy != "" {
		return f.policy
	}
	return strconv.Itoa(f.number())
}

func (*groupsFlag) Type() string { return "groups" }

// number returns the number that was given, or 0.
func (f *groupsFlag) number() int {
	if f.groups == nil || f.policy != "" {
		return 0
	}
	return *f.groups
}
