// Package groupstest gives a test cluster several raft groups. By default three members form one
// group, which has one leader and needs no two-phase commit.
package groupstest

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// PerMember is a [gridtest.Option] for one group per member, so that every member leads.
func PerMember(c *grid.Config) { c.Groups = c.Expect }

// RunBoth is [gridtest.Run] twice: with the default groups, and with [PerMember].
func RunBoth(t *testing.T, members int, body func(*testing.T, *gridtest.Cluster), options ...gridtest.Option) {
	t.Helper()
	t.Run("default groups", func(t *testing.T) { gridtest.Run(t, members, body, options...) })
	t.Run("group per member", func(t *testing.T) {
		gridtest.Run(t, members, body, append([]gridtest.Option{PerMember}, options...)...)
	})
}
