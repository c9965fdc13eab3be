package integration_test

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

var allSplits = flag.Bool("zones.all", false, "try every split of 3 to 7 members over three zones or more")

type record struct {
	ID    int `grid:"id,key"`
	Round int `grid:"round"`
}

// splits returns the ways to write n as a sum of terms of at most largest, in descending order.
func splits(n, largest int) (all [][]int) {
	if n == 0 {
		return [][]int{nil}
	}
	for first := min(n, largest); first > 0; first-- {
		for _, rest := range splits(n-first, first) {
			all = append(all, append([]int{first}, rest...))
		}
	}
	return all
}

// A secured grid serves its users' reads and writes, and has lost none, while any one zone is down.
func TestASecuredGridOutlastsAnyZone(t *testing.T) {
	tried := [][]int{{3, 1, 1}}
	if *allSplits {
		tried = nil
		for n := 3; n <= 7; n++ {
			tried = append(tried, slices.DeleteFunc(splits(n, n), func(sizes []int) bool { return len(sizes) < 3 })...)
		}
	}
	for _, sizes := range tried {
		t.Run(fmt.Sprint(sizes), func(t *testing.T) { loseEachZone(t, sizes) })
	}
}

func loseEachZone(t *testing.T, sizes []int) {
	var zoneOf []int
	zoneNames := map[cluster.MemberID]string{}
	for zone, size := range sizes {
		for range size {
			zoneOf = append(zoneOf, zone)
			zoneNames[cluster.MemberID(fmt.Sprint("m", len(zoneOf)))] = fmt.Sprint("z", zone)
		}
	}
	certs := t.TempDir()
	gridtest.Run(t, len(zoneOf), func(t *testing.T, c *gridtest.Cluster) {
		token := accesstest.Add(t, c.Member(0), "ann", "admin")
		advance(t, c.Member(0), token, 0)
		for zone := range sizes {
			first, survivor := slices.Index(zoneOf, zone), slices.Index(zoneOf, (zone+1)%len(sizes))
			for i := range sizes[zone] {
				c.Kill(first + i)
			}
			time.Sleep(14 * time.Second) // a member without the control group serves users for ten more seconds
			advance(t, c.Member(survivor), token, zone+1)
			if !*allSplits {
				return // the largest zone is the one that five voters cannot outlast
			}
			for i := range sizes[zone] {
				c.Start(first + i)
			}
			c.Ready()
		}
	}, func(config *grid.Config) {
		config.Security, config.Partitions = &grid.Security{Certs: certs, NewAuthority: true}, len(zoneOf)
		config.Groups = cluster.GroupsFewest
		if !*allSplits {
			config.Groups = 1 // saves time; the control group is the one at risk
		}
		config.Tune = func(n *cluster.NodeConfig) { n.Zone = zoneNames[n.Name] }
	})
}

// advance logs in, checks that records in all partitions are of the round before, and writes them again.
func advance(t *testing.T, g *grid.Grid, token string, round int) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	who, err := g.Gate().Login(ctx, "", token, access.Origin{})
	accesstest.Must(t, err)
	ctx = access.With(ctx, who)
	records, err := grid.OpenSpace[record](ctx, g, "records")
	accesstest.Must(t, err)
	for id := range 32 {
		if r, err := records.Read(ctx, id); round > 0 && (err != nil || r.Round != round-1) {
			t.Fatalf("round %d: record %d is %+v, %v", round, id, r, err)
		}
		_, err := records.Write(ctx, record{id, round})
		accesstest.Must(t, err)
	}
}
