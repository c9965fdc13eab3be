package capacity

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

const (
	// pressureEvery is how often a member that is short of a resource repeats that to the others.
	pressureEvery = time.Second
	// pressureTime is for how long they believe it. A member that has died thus stops blocking writes.
	pressureTime = 5 * time.Second
)

// pressure is how near a member is to its limits. It crosses the wire as JSON.
type pressure struct {
	Member control.MemberID `json:"member"`
	Memory budget.Level     `json:"memory"`
	Disk   budget.Level     `json:"disk"`
	// CacheRoom is the member's room for caches if that is less than their limits, and otherwise 0.
	CacheRoom int64 `json:"cache_room,omitempty"`

	until time.Time // zero for this member's own
	since time.Time // when the member has become short; set only in a pressureTable
}

func (p *pressure) level() budget.Level { return max(p.Memory, p.Disk) }

// refusal returns the error for a write that the member has no room for.
func (p *pressure) refusal() error {
	if p.Memory >= p.Disk {
		return rpc.NoRoom(fmt.Sprintf("member %s is near its memory limit", p.Member), "delete entries, add members, or raise --max-memory")
	}
	return rpc.NoRoom(fmt.Sprintf("the disk of member %s is nearly full", p.Member),
		"delete entries, add members, or free or enlarge the disk; spacegrid doctor says whether the backlog of a sink fills it")
}

// pressureTable holds the members, including this one, that are at budget.Full or above. Every member keeps one, so
// a new leader refuses from its first command on. Members push their state only while they are short, so in a healthy
// grid there is no message, and the write path loads one nil pointer.
type pressureTable struct {
	short   atomic.Pointer[map[control.MemberID]pressure] // immutable; nil if it would be empty
	writing sync.Mutex
}

// active reports whether some member may be short.
func (t *pressureTable) active() bool { return t.short.Load() != nil }

// set records the state of a member, and forgets those that have expired.
func (t *pressureTable) set(p pressure) {
	t.writing.Lock()
	defer t.writing.Unlock()
	all := map[control.MemberID]pressure{}
	if old := t.short.Load(); old != nil {
		maps.Copy(all, *old)
	}
	p.since = cmp.Or(all[p.Member].since, time.Now())
	all[p.Member] = p
	maps.DeleteFunc(all, func(_ control.MemberID, p pressure) bool { return p.level() < budget.Full || p.expired() })
	if len(all) == 0 {
		t.short.Store(nil)
	} else {
		t.short.Store(&all)
	}
}

func (p *pressure) expired() bool { return !p.until.IsZero() && time.Now().After(p.until) }

// worst returns the highest pressure among the members that count. Its level is budget.Normal if none is short.
func (t *pressureTable) worst(counts func(control.MemberID) bool) (worst pressure) {
	all := t.short.Load()
	if all == nil {
		return worst
	}
	for id, p := range *all {
		switch {
		case p.expired():
			t.set(pressure{}) // forgets it, but not a newer notice
		case counts(id) && (p.level() > worst.level() || p.level() == worst.level() && id < worst.Member):
			worst = p
		}
	}
	return worst
}

// answerPressure serves rpc.CallPressure.
func (n *Manager) answerPressure(body []byte) ([]byte, error) {
	return membership.AnswerWith(body, func(p pressure) bool {
		_, known := n.Cluster.State().Member(p.Member)
		if known && p.Member != n.ID {
			p.until = time.Now().Add(pressureTime)
			n.pressures.set(p)
			n.Evictor.rooms.set(p.Member, p.CacheRoom)
		}
		return known
	})
}

// pressureSender pushes this member's pressure to the others. It has one request in flight to each, so that a member
// that does not answer delays no other, and notices arrive in order.
type pressureSender struct {
	n *Manager

	mu    sync.Mutex
	peers map[control.MemberID]*sentPressure // those that believe, or are being told, that this member is short
}

type sentPressure struct {
	pressure
	at       time.Time
	inFlight bool
}

// send tells p to the members that have not heard it lately. It does not block.
func (s *pressureSender) send(ctx context.Context, p pressure) {
	state, short := s.n.Cluster.State(), p.level() >= budget.Full || p.CacheRoom > 0
	s.mu.Lock()
	defer s.mu.Unlock()
	if !short && len(s.peers) == 0 || state.Level < space.LevelOnePhase {
		return
	}
	maps.DeleteFunc(s.peers, func(_ control.MemberID, sent *sentPressure) bool {
		return !sent.inFlight && time.Since(sent.at) > pressureTime
	})
	for _, id := range membership.KeptMembers(state) {
		sent := s.peers[id]
		switch {
		case id == s.n.ID, sent == nil && !short:
			continue
		case sent != nil && (sent.inFlight || sent.pressure == p && (!short || time.Since(sent.at) < pressureEvery)):
			continue
		}
		sent = &sentPressure{pressure: p, at: time.Now(), inFlight: true}
		s.peers[id] = sent
		s.n.wg.Go(func() {
			// A notice that is lost is repeated, or else the one before it expires.
			_, _ = membership.Ask[bool](ctx, s.n.Member, id, rpc.CallPressure, p)
			s.mu.Lock()
			defer s.mu.Unlock()
			sent.inFlight = false
		})
	}
}
