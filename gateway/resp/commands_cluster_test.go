package resp

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// A single member is a cluster of one if it is told to be, in all that it answers.
func TestClusterOfOne(t *testing.T) {
	_, address := startCommands(t, CommandsConfig{ClusterMode: true})
	p := dialPeer(t, address)
	const id = "ca0df2c95aa144c1d0ff2ff3c8f967fdc1de9ef0"
	p.check(t, "+OK", "SET", "a", "1")
	p.check(t, "12182", "CLUSTER", "KEYSLOT", "foo")
	p.check(t, `"`+id+`"`, "CLUSTER", "MYID")
	p.check(t, "1", "CLUSTER", "COUNTKEYSINSLOT", "15495")
	p.check(t, "-ERR Invalid slot", "CLUSTER", "COUNTKEYSINSLOT", "16384")
	p.check(t, `[[0 16383 ["127.0.0.1" 7379 "`+id+`" []]]]`, "CLUSTER", "SLOTS")
	p.check(t, strconv.Quote(id+" 127.0.0.1:7379@0 myself,master - 0 0 1 connected 0-16383\n"), "CLUSTER", "NODES")
	p.check(t, `["cluster-enabled" "yes"]`, "CONFIG", "GET", "cluster-enabled")
	p.check(t, strconv.Quote("# Cluster\r\ncluster_enabled:1\r\n"), "INFO", "cluster")
}

var ownedBy = regexp.MustCompile(`\[(\d+) (\d+) \["(\w+)" 7379 `)

// Several members are a cluster, in which a slot belongs to the member that leads it now,
// at an address that others can reach.
func TestClusterNamesWhoLeadsNow(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		p := dialInMemory(t, c.Member(0))
		p.check(t, strconv.Quote("# Cluster\r\ncluster_enabled:1\r\n"), "INFO", "cluster")
		key := "0" // of a partition that another member leads than the one that is asked
		for i := 1; c.Leader(key) == 0; i++ {
			key = strconv.Itoa(i)
		}
		ask := func(what string) string {
			reply, err := p.call("CLUSTER", what)
			if err != nil {
				t.Fatal(err)
			}
			return reply
		}
		leader := func() string {
			slot := int(space.Slot([]byte(key)))
			for _, run := range ownedBy.FindAllStringSubmatch(ask("SLOTS"), -1) {
				first, _ := strconv.Atoi(run[1])
				last, _ := strconv.Atoi(run[2])
				if first <= slot && slot <= last {
					return run[3]
				}
			}
			return ""
		}
		old := c.Leader(key)
		c.Await("the leader is named", func() bool { return leader() == c.Name(old) })
		c.Kill(old)
		next := c.Leader(key)
		c.Await("the next leader is named", func() bool { return leader() == c.Name(next) })
		c.Await("the dead member is called so", func() bool {
			return !strings.Contains(ask("SLOTS"), c.Name(old)) && strings.Contains(ask("NODES"), "slave,fail") && strings.Contains(ask("SHARDS"), `"fail"`)
		})
		if nodes := ask("NODES"); strings.Count(nodes, "myself") != 1 || strings.Count(nodes, `\n`) != 3 {
			t.Errorf("the members are %s", nodes)
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.RESP = "0.0.0.0:7379" }), groupstest.PerMember)
}

// A member lists itself among the nodes also when it holds no slot.
func TestClusterNodesHasMyself(t *testing.T) {
	gridtest.Run(t, 2, func(t *testing.T, c *gridtest.Cluster) {
		for i := range 2 {
			if nodes := dialInMemory(t, c.Member(i)).typed(t, "CLUSTER NODES"); !strings.Contains(nodes, c.Name(i)+":7379@0 myself,") {
				t.Errorf("%s says %s", c.Name(i), nodes)
			}
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.RESP, c.Copies, c.Groups = ":7379", 1, 1 }))
}
