package overview

import (
	"maps"
	"slices"
)

// SpaceViews is a replicated or eventual space over all members that answer.
//
// The embedded SpaceView combines their views. Clients and collisions are summed, because each is
// counted by one member. The predicted rate and the delay are the mean of the members that received
// writes, because each of them estimates the whole space. The other figures are the worst member's.
type SpaceViews struct {
	SpaceView
	Members map[string]SpaceView `json:"members"`
}

// sumViews gives each replicated and eventual space the views that the members have reported.
func (v *View) sumViews() {
	bySpace := map[string]map[string]SpaceView{}
	for _, m := range v.Members {
		if m.sample == nil {
			continue
		}
		for _, view := range m.sample.Views {
			if bySpace[view.Space] == nil {
				bySpace[view.Space] = map[string]SpaceView{}
			}
			bySpace[view.Space][m.Name] = view
		}
	}
	for i := range v.Spaces {
		if members := bySpace[v.Spaces[i].Name]; members != nil {
			v.Spaces[i].Views = &SpaceViews{SpaceView: combineViews(members), Members: members}
		}
	}
}

func combineViews(members map[string]SpaceView) SpaceView {
	sum := SpaceView{Loaded: true}
	var eventual []*Eventual
	for _, name := range slices.Sorted(maps.Keys(members)) {
		m := members[name]
		sum.Space, sum.Mode, sum.Loaded = m.Space, m.Mode, sum.Loaded && m.Loaded
		sum.Entries, sum.Bytes, sum.MaxSize = max(sum.Entries, m.Entries), max(sum.Bytes, m.Bytes), max(sum.MaxSize, m.MaxSize)
		sum.Clients += m.Clients
		if sum.AgeSeconds >= 0 && (m.AgeSeconds < 0 || m.AgeSeconds > sum.AgeSeconds) {
			sum.AgeSeconds = m.AgeSeconds
		}
		if m.Eventual != nil {
			eventual = append(eventual, m.Eventual)
		}
	}
	if len(eventual) > 0 {
		sum.Eventual = combineEventual(eventual)
	}
	return sum
}

func combineEventual(members []*Eventual) *Eventual {
	sum, estimates := &Eventual{}, 0.0
	for _, m := range members {
		sum.Pending, sum.PendingBytes = max(sum.Pending, m.Pending), max(sum.PendingBytes, m.PendingBytes)
		sum.PendingSeconds = max(sum.PendingSeconds, m.PendingSeconds)
		sum.ClockAhead, sum.Dropping = sum.ClockAhead || m.ClockAhead, sum.Dropping || m.Dropping
		sum.Collisions += m.Collisions
		sum.Dropped += m.Dropped
		sum.CollisionRate += m.CollisionRate
		if m.DelaySeconds > 0 {
			sum.PredictedRate += m.PredictedRate
			sum.DelaySeconds += m.DelaySeconds
			estimates++
		}
	}
	if estimates > 0 {
		sum.PredictedRate /= estimates
		sum.DelaySeconds /= estimates
	}
	return sum
}

// where returns the sorted names of the members whose views meet a condition.
func (s *SpaceViews) where(holds func(SpaceView) bool) (members []string) {
	for name, view := range s.Members {
		if holds(view) {
			members = append(members, name)
		}
	}
	slices.Sort(members)
	return members
}
