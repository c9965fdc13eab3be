package replica

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"
)

// A voter campaigns early only when a quorum of voters, including itself, has lost the same leader
// in the same term. The longer log goes first, then the lower id.
func TestWhoStands(t *testing.T) {
	const never = -1
	says := func(from raft.ServerID, leader raft.ServerID, term, lastTerm, lastIndex uint64) leaderLossReport {
		return leaderLossReport{from: from, leader: leader, term: term, last: logPosition{lastTerm, lastIndex}}
	}
	three := []raft.ServerID{"a#1", "b#1", "c#1"}
	five := []raft.ServerID{"a#1", "b#1", "c#1", "d#1", "e#1"}
	own := says("b#1", "a#1", 3, 3, 9)
	stands := func(x leaderLossReport) leaderLossReport {
		x.campaigning = true
		return x
	}
	for _, c := range []struct {
		name   string
		voters []raft.ServerID
		heard  []leaderLossReport
		wait   time.Duration
	}{
		{"nobody else", three, []leaderLossReport{own}, never},
		{"nothing of its own", three, []leaderLossReport{says("a#1", "a#1", 3, 3, 9), says("c#1", "a#1", 3, 3, 9)}, never},
		{"both survivors", three, []leaderLossReport{own, says("c#1", "a#1", 3, 3, 9)}, 0},
		{"the other has more entries", three, []leaderLossReport{own, says("c#1", "a#1", 3, 3, 10)}, campaignStagger},
		{"the other has fewer entries of a later term", three, []leaderLossReport{own, says("c#1", "a#1", 3, 4, 2)}, campaignStagger},
		{"the other has more entries of an earlier term", three, []leaderLossReport{own, says("c#1", "a#1", 3, 2, 99)}, 0},
		{"the other has the same and a lower id", []raft.ServerID{"0#1", "a#1", "b#1"}, []leaderLossReport{own, says("0#1", "a#1", 3, 3, 9)}, campaignStagger},
		{"the other means another term", three, []leaderLossReport{own, says("c#1", "a#1", 2, 3, 9)}, never},
		{"the other means another leader", three, []leaderLossReport{own, says("c#1", "b#1", 3, 3, 9)}, never},
		{"the leader itself does not count", three, []leaderLossReport{own, says("a#1", "a#1", 3, 3, 9)}, never},
		{"a learner does not count", three, []leaderLossReport{own, says("d#1", "a#1", 3, 3, 99)}, never},
		{"two of five", five, []leaderLossReport{own, says("c#1", "a#1", 3, 3, 9)}, never},
		{"three of five", five, []leaderLossReport{own, says("c#1", "a#1", 3, 3, 9), says("d#1", "a#1", 3, 3, 10)}, campaignGrace + campaignStagger},
		{"four of five", five, []leaderLossReport{own, says("c#1", "a#1", 3, 3, 9), says("d#1", "a#1", 3, 3, 8), says("e#1", "a#1", 3, 3, 1)}, 0},
		{"the other's timer has fired", three, []leaderLossReport{own, stands(says("c#1", "a#1", 3, 3, 10))}, 0},
		{"its own timer has fired", three, []leaderLossReport{stands(own), says("c#1", "a#1", 3, 3, 9)}, never},
		{"two voters", three[:2], []leaderLossReport{own}, never},
	} {
		t.Run(c.name, func(t *testing.T) {
			q, now := newLeaderLossQuorum("b#1", time.Second), time.Now()
			for _, x := range c.heard {
				q.record(x, c.voters, now)
			}
			at, ok := q.campaignAt(c.voters, now)
			if ok != (c.wait != never) || ok && at.Sub(now) != c.wait {
				t.Errorf("stands after %v: %v, want %v", at.Sub(now), ok, c.wait)
			}
			if _, ok := q.campaignAt(c.voters, now.Add(time.Second+1)); ok {
				t.Error("testimonies count for ever")
			}
			q.retract()
			if _, ok := q.campaignAt(c.voters, now); ok {
				t.Error("stands after it has found the leader again")
			}
		})
	}
}

// Repeating a report does not postpone the campaign, but an expired report does.
func TestAgreementIsDatedFromItsBeginning(t *testing.T) {
	q, start := newLeaderLossQuorum("b", time.Second), time.Now()
	voters := []raft.ServerID{"a", "b", "c"}
	for i := range 5 {
		now := start.Add(time.Duration(i) * 100 * time.Millisecond)
		q.record(leaderLossReport{from: "b", leader: "a", last: logPosition{1, 1}}, voters, now)
		q.record(leaderLossReport{from: "c", leader: "a", last: logPosition{1, 2}}, voters, now)
		if at, ok := q.campaignAt(voters, now); !ok || !at.Equal(start.Add(campaignStagger)) {
			t.Fatalf("after %d repeats: %v, %v", i, at.Sub(start), ok)
		}
	}
	later := start.Add(time.Minute)
	if _, ok := q.campaignAt(voters, later); ok {
		t.Fatal("old testimonies count")
	}
	q.record(leaderLossReport{from: "b", leader: "a", last: logPosition{1, 1}}, voters, later)
	q.record(leaderLossReport{from: "c", leader: "a", last: logPosition{1, 2}}, voters, later)
	if at, ok := q.campaignAt(voters, later); !ok || !at.Equal(later.Add(campaignStagger)) {
		t.Errorf("a new agreement is dated %v", at.Sub(later))
	}
}

// When all survivors report, exactly one campaigns immediately, and no survivor has a longer log.
func TestOneStandsFirst(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(3, 7).Draw(t, "voters")
		var voters []raft.ServerID
		for i := range n {
			voters = append(voters, raft.ServerID(fmt.Sprintf("m%d#1", i)))
		}
		leader := voters[rapid.IntRange(0, n-1).Draw(t, "leader")]
		var said []leaderLossReport
		for _, id := range voters {
			if id != leader {
				last := logPosition{rapid.Uint64Range(1, 3).Draw(t, "term"), rapid.Uint64Range(1, 3).Draw(t, "index")}
				said = append(said, leaderLossReport{from: id, leader: leader, term: 3, last: last})
			}
		}
		longest := slices.MaxFunc(said, func(a, b leaderLossReport) int { return a.last.compare(b.last) }).last
		now, first := time.Now(), 0
		for _, self := range said {
			q := newLeaderLossQuorum(self.from, time.Second)
			for _, x := range said {
				q.record(x, voters, now)
			}
			at, ok := q.campaignAt(voters, now)
			if !ok {
				t.Fatalf("%s does not stand though all agree", self.from)
			}
			if at.Equal(now) {
				first++
				if self.last != longest {
					t.Fatalf("%s stands first with its log at %v, another's ends at %v", self.from, self.last, longest)
				}
			}
		}
		if first != 1 {
			t.Fatalf("%d stand first", first)
		}
	})
}
