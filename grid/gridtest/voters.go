package gridtest

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
)

// replicas is the part of a member's status that lists its replicas.
type replicas struct {
	Groups []struct {
		Group   cluster.GroupID `json:"group"`
		Serving bool            `json:"serving"`
		Self    string          `json:"self"`
		Voters  []string        `json:"voters"`
	} `json:"groups"`
}

// voter is a replica of a group. Its id changes with each start.
type voter struct {
	group cluster.GroupID
	id    string
}

// allVote reports whether every group, including the control group, has a leader and its full
// number of voters, all running and aware of each other. The leader's view is not enough: it counts
// a voter before that change is committed, and if it were killed then, the others would continue
// without that voter.
func (c *Cluster) allVote() bool {
	running := map[voter][]string{}         // the voters that each replica knows
	votes := map[cluster.GroupID][]string{} // as the leaders know them
	for _, g := range c.members {
		view, err := c.replicasOf(g)
		if err != nil {
			return false // it is busy; the next poll tries again
		}
		for _, r := range view.Groups {
			slices.Sort(r.Voters)
			running[voter{r.Group, r.Self}] = r.Voters
			if r.Serving {
				votes[r.Group] = r.Voters
			}
		}
	}
	s := c.members[0].Router().State()
	want := map[cluster.GroupID]int{cluster.ControlGroup: len(cluster.DesiredVoters(s))}
	for i := range s.Groups {
		want[s.Groups[i].ID] = min(s.Copies, len(c.members))
	}
	for group, n := range want {
		if len(votes[group]) != n {
			return false
		}
		for _, id := range votes[group] {
			if !slices.Equal(running[voter{group, id}], votes[group]) {
				return false
			}
		}
	}
	return true
}

func (c *Cluster) replicasOf(g *grid.Grid) (view replicas, err error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	status, err := g.Node().Inspect(ctx, "status")
	if err != nil {
		return view, err
	}
	err = json.Unmarshal(status, &view)
	return view, err
}
