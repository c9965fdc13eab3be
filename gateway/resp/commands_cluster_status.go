package resp

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/access"
)

const (
	// statusCacheTTL is for how long the CLUSTER commands tell again what the members
	// have said of each other: clients of clusters ask every few seconds, and all of
	// them at once when a member dies.
	statusCacheTTL = time.Second
	// statusTimeout bounds how long they wait for one member's word.
	statusTimeout = 500 * time.Millisecond
	// statusMaxMembers bounds how many members are asked at a time.
	statusMaxMembers = 3
)

// clusterStatus is how the members stand: who leads each group, and who is dead or has left.
type clusterStatus struct {
	leaders map[int]string // by group; without those that nobody knows the leader of
	dead    map[string]bool
}

// clusterStatusCache remembers the standing of the members.
type clusterStatusCache struct {
	mu    sync.Mutex // held while members are asked, so that one connection asks
	until time.Time
	last  clusterStatus
}

// get returns how the members stand, as of a moment ago. It asks this member, and
// others for groups that it has no replica of; what nobody answers is missing.
func (s *clusterStatusCache) get(ctx context.Context, h *Commands) clusterStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Now().Before(s.until) {
		return s.last
	}
	s.last = clusterStatus{leaders: map[int]string{}, dead: map[string]bool{}}
	members := []string{}
	if h.config.Self != "" {
		members = append(members, h.config.Self)
	}
	for _, m := range h.grid.Members() {
		if id := string(m.ID); id != h.config.Self {
			members = append(members, id)
		}
	}
	groups := len(h.grid.Router().State().Groups)
	for asked := 0; asked < min(len(members), statusMaxMembers) && len(s.last.leaders) < groups; asked++ {
		s.last.ask(ctx, h.grid, members[asked])
	}
	s.until = time.Now().Add(statusCacheTTL)
	return s.last
}

// ask adds what one member knows.
func (s *clusterStatus) ask(ctx context.Context, g *grid.Grid, member string) {
	ctx, cancel := context.WithTimeout(access.With(ctx, nil), statusTimeout) // for all connections
	defer cancel()
	var status struct {
		Groups []struct {
			Group  int    `json:"group"`
			Leader string `json:"leader"`
		} `json:"groups"`
	}
	var members []struct {
		Member string `json:"member"`
		Gossip string `json:"gossip"`
	}
	for what, view := range map[string]any{"status": &status, "members": &members} {
		answer, err := g.Inspect(ctx, grid.MemberID(member), what)
		if err != nil || json.Unmarshal(answer, view) != nil {
			return // another one may know
		}
	}
	for _, x := range status.Groups {
		if x.Group > 0 && x.Leader != "" && s.leaders[x.Group] == "" { // group 0 has no slots
			s.leaders[x.Group] = x.Leader
		}
	}
	for _, m := range members {
		if m.Gossip == "dead" || m.Gossip == "left" {
			s.dead[m.Member] = true
		}
	}
}
