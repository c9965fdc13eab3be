package replica_test

import (
	"strings"
	"testing"
	"time"
)

// An in-memory log is kept while it grows, and truncated when the group is idle. A replica that has
// missed all of it still catches up.
func TestRestingGroupDropsItsLog(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, false)
		defer c.close()
		threeMembers(t, c)
		leader, away := c.leader(), ""
		for name := range c.members {
			if name != leader.name {
				away = name
			}
		}
		for name := range c.members {
			c.net.Cut(away, name)
		}
		value := strings.Repeat("v", 100<<10)
		for range 60 {
			c.write("k", value)
			time.Sleep(time.Second / 2)
		}
		if kept := leader.group.Status().LogBytes; kept < 60*int64(len(value)) {
			t.Errorf("%d bytes of log under load", kept)
		}
		time.Sleep(11 * time.Second)
		if kept := leader.group.Status().LogBytes; kept > 0 {
			t.Errorf("%d bytes of log at rest", kept)
		}
		for name := range c.members {
			c.net.Heal(away, name)
		}
		c.agree(map[string]string{"k": value})
	})
}
