package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// zoneTime outlasts the step of a replica's move in which a group has one voter too many.
	zoneTime = 5 * time.Second
	// fewestZones is how many zones it takes for each to hold less than half of the voters.
	fewestZones = 3
)

// zoneRisk reports the zones that hold half or more of a group's voters. Members without a zone count
// as one zone, as they do for placement.
func zoneRisk(v *View, raise func(Alarm)) {
	zoneOf, zones := map[string]string{}, map[string]bool{}
	for _, m := range v.Members {
		if zoneOf[m.Name] = m.Zone; m.Place != placeLeaving {
			zones[m.Zone] = true
		}
	}
	if n, _ := v.staying(); !v.Formed || n < 2 || len(zones) == 1 && zones[""] {
		return
	}
	stops := v.groupsByCriticalZone(zoneOf)
	if len(stops) == 0 {
		return
	}
	var risks []string
	for _, zone := range slices.Sorted(maps.Keys(stops)) {
		risks = append(risks, fmt.Sprintf("zone %s would stop %s", cmp.Or(zone, "(none)"), named("group", stops[zone])))
	}
	do, command := "Add members to the smaller zones, or wait if replicas are still moving. To see the plan:", "scale plan"
	switch {
	case len(zones) < fewestZones:
		do = "Run members in three zones or more, or start all of them without --zone to accept the risk. Then check:"
	case v.Copies < fewestZones:
		do = fmt.Sprintf("With --copies %d no placement avoids this; start all members without --zone to accept the risk. Then check:", v.Copies)
	case v.Level < int(space.LevelOperations):
		do, command = "Voters are chosen to outlast a zone once the upgrade is finished:", "upgrade finish"
	}
	raise(Alarm{
		Where: wholeCluster, after: zoneTime,
		Says: fmt.Sprintf("The loss of %s.", strings.Join(risks, "; that of ")), Do: do, Command: v.command(command),
	})
}

// groupsByCriticalZone returns for each zone the groups that have no quorum without it.
func (v *View) groupsByCriticalZone(zoneOf map[string]string) map[string][]int {
	stops := map[string][]int{}
	for _, g := range v.Groups {
		voters, _ := g.votes()
		in := map[string]int{}
		for _, r := range g.Replicas {
			if zone, known := zoneOf[r.Member]; known && r.Voter {
				in[zone]++
			}
		}
		for zone, n := range in {
			if 2*n >= voters && v.matters(&g) {
				stops[zone] = append(stops[zone], g.ID)
			}
		}
	}
	return stops
}
