package resp

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// A member without a replica names an event after its command, as the member with the data does.
func TestKeyspaceEventsOnAMemberWithoutData(t *testing.T) {
	gridtest.Run(t, 2, func(t *testing.T, c *gridtest.Cluster) {
		p := connectTo(t, CommandsConfig{Grid: c.Member(0)})
		p.expect("CONFIG SET notify-keyspace-events KA", `\+OK`)
		listeners := []*portClient{connectTo(t, CommandsConfig{Grid: c.Member(0)}), connectTo(t, CommandsConfig{Grid: c.Member(1)})}
		for _, l := range listeners {
			l.ask("PSUBSCRIBE __keyspace@0__:*")
		}
		time.Sleep(time.Second)
		p.expect("INCR n;APPEND s x", "1;1")
		time.Sleep(time.Second)
		for i, l := range listeners {
			if got, want := l.keyspaceEvents(), "[n:[incrby] s:[append]]"; got != want {
				t.Errorf("member %d has the events %s, want %s", i, got, want)
			}
		}
	}, func(c *grid.Config) { c.Partitions, c.Groups, c.Copies = 2, 1, 1 })
}
