package resp

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

const (
	// statusCacheTTL is how long the CLUSTER commands reuse a clusterStatus. Cluster clients poll
	// every few seconds, and all of them refresh at once when a member dies.
	statusCacheTTL = time.Second
	// statusTimeout limits the wait for one member's response.
	statusTimeout = 500 * time.Millisecond
	// statusMaxMembers limits how many members one refresh queries.
	statusMaxMembers = 3
)

// clusterStatus records the leader of each group, and which members are dead or have left.
type clusterStatus struct {
	leaders map[int]string // by group; omits groups whose leader is unknown
	dead    map[string]bool
}

// clusterStatusCache caches the clusterStatus for all connections.
type clusterStatusCache struct {
	mu    sync.Mutex // held during a refresh, so that only one connection refreshes
	until time.Time
	last  clusterStatus
}

// get returns the cached status, and refreshes it first if it has expired. A refresh queries this
// member, and then other members for the groups whose leader is still unknown. Groups that no
// response covers are omitted.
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
	asked := 0
	for _, member := range members {
		if asked < statusMaxMembers && (member == h.config.Self || s.last.wouldLearnFrom(h.grid, member)) {
			s.last.ask(ctx, h.grid, member)
			asked++
		}
	}
	s.until = time.Now().Add(statusCacheTTL)
	return s.last
}

// wouldLearnFrom reports whether a member is alive, and has a replica of a group whose leader is unknown.
func (s *clusterStatus) wouldLearnFrom(g *grid.Grid, member string) bool {
	for _, group := range engine.Router(g).State().Groups {
		if _, holds := group.Replica(grid.MemberID(member)); holds && s.leaders[int(group.ID)] == "" {
			return !s.dead[member]
		}
	}
	return false
}

// ask merges one member's view into s.
func (s *clusterStatus) ask(ctx context.Context, g *grid.Grid, member string) {
	ctx, cancel := context.WithTimeout(access.With(ctx, nil), statusTimeout) // as the member: all connections share the result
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
			return // the caller tries another member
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
