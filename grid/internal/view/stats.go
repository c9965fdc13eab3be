package view

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// droppingFor is how long a journal is reported as dropping after its last drop. It is long enough
// for one burst, such as the end of a split, to fire an alert.
const droppingFor = 5 * time.Minute

// Stats describes the shared views, sorted by name.
func (s *Set) Stats() []overview.SpaceView {
	stats := []overview.SpaceView{}
	if t := s.Table(); t != nil {
		for _, v := range t.shared {
			stats = append(stats, v.stats())
		}
	}
	slices.SortFunc(stats, func(a, b overview.SpaceView) int { return cmp.Compare(a.Space, b.Space) })
	return stats
}

func (v *View) stats() overview.SpaceView {
	st := overview.SpaceView{Space: v.def.Name, Mode: v.def.Mode.String(), Loaded: v.Loaded(), Bytes: v.bytes.Load(), MaxSize: v.sizeLimit(), AgeSeconds: -1}
	if age := v.Age(); age != math.MaxInt64 {
		st.AgeSeconds = age.Seconds()
	}
	now := v.set.clock.elapsed()
	for i := range v.parts {
		p := &v.parts[i]
		p.mu.RLock()
		if p.mirror != nil {
			st.Entries += int64(p.mirror.Count(p.now(now)))
		}
		p.mu.RUnlock()
	}
	if v.relay != nil {
		st.Clients = int(v.relay.clients.Load())
	}
	if e := v.eventual; e != nil {
		e.mu.Lock()
		defer e.mu.Unlock()
		stamp := v.set.clock.stampAt(now)
		rates := e.estimator.Rates(stamp)
		st.Eventual = &overview.Eventual{
			Pending: e.log.Len(), PendingBytes: e.log.Bytes(), PendingSeconds: e.log.Age(stamp).Seconds(), ClockAhead: e.holding(),
			Collisions: e.collisions, Dropped: e.dropped, Dropping: e.dropped > 0 && now-e.droppedAt < droppingFor,
			CollisionRate: rates.Measured, PredictedRate: rates.Predicted, DelaySeconds: rates.Delay.Seconds(),
		}
	}
	return st
}
