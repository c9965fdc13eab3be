package grid

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// checkLimits rejects settings with which a cluster would never form.
func (c *Config) checkLimits() error {
	groups := c.Groups
	if groups == cluster.GroupsFewest || groups == cluster.GroupsPreferOne || groups == cluster.GroupsAuto {
		groups = 0
	}
	for _, x := range []struct {
		field       string
		value, most int
	}{
		{"Expect", max(c.Expect, 0), cluster.MaxMembers},
		{"Partitions", c.Partitions, cluster.MaxPartitions},
		{"Copies", c.Copies, cluster.MaxCopies},
		{"Groups", groups, cluster.MaxGroups},
	} {
		if x.value < 0 || x.value > x.most {
			return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("Config.%s is %d", x.field, x.value), Hint: fmt.Sprintf("use 1 to %d, or 0 for the default", x.most)}
		}
	}
	if c.MaxMemory != 0 && c.MaxMemory < budget.MinMemory {
		return &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("Config.MaxMemory is %d bytes", c.MaxMemory), Hint: fmt.Sprintf("use at least %d MiB, or 0 for no limit", budget.MinMemory>>20),
		}
	}
	return nil
}
