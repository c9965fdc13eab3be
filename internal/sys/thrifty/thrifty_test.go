package thrifty

import (
	"cmp"
	"slices"
	"testing"
	"time"
)

// Only the slower of two followers is paused, and only while the group is busy and its followers have few readers.
func TestWhoIsPaused(t *testing.T) {
	const ms = time.Millisecond
	start, two := time.Unix(1, 0), []Follower{"b", "c"}
	read := func(n int, every time.Duration) func(*Policy) {
		return func(p *Policy) {
			for i := range n {
				p.Reading(start.Add(time.Duration(i-n) * every))
			}
		}
	}
	for name, c := range map[string]struct {
		load, rounds int
		took         time.Duration
		voters       []Follower
		then         func(*Policy)
		after        time.Duration
		want         []Follower
	}{
		"busy":                       {load: minLoad, voters: two, want: []Follower{"c"}},
		"few commands":               {load: minLoad - 1, voters: two},
		"one burst":                  {load: minLoad, voters: two, rounds: busyRounds - 1},
		"fast rounds":                {load: minLoad, voters: two, took: minRound - 1},
		"no longer busy":             {load: minLoad, voters: two, after: busyTime},
		"two voters":                 {load: minLoad, voters: two[:1]},
		"a fourth voter has joined":  {load: minLoad, voters: two, then: func(p *Policy) { p.Round(start, ms, 1, []Follower{"b", "c", "d"}) }},
		"the faster one is replaced": {load: minLoad, voters: two, then: func(p *Policy) { p.Round(start, ms, minLoad, []Follower{"d", "c"}) }},
		"the other is first":         {load: minLoad, voters: two, then: func(p *Policy) { p.Acknowledged("c", 2, 11) }, want: []Follower{"b"}},
		"the other is second":        {load: minLoad, voters: two, then: func(p *Policy) { p.Acknowledged("c", 2, 10) }, want: []Follower{"c"}},
		"a learner is first":         {load: minLoad, voters: two, then: func(p *Policy) { p.Acknowledged("d", 2, 11) }, want: []Follower{"c"}},
		"an earlier term":            {load: minLoad, voters: two, then: func(p *Policy) { p.Acknowledged("c", 1, 11) }, want: []Follower{"c"}},
		"a later term":               {load: minLoad, voters: two, then: func(p *Policy) { p.Acknowledged("c", 3, 9) }, want: []Follower{"b"}},
		"rare reads":                 {load: minLoad, voters: two, then: read(100, readWindow/2), want: []Follower{"c"}},
		"frequent reads":             {load: minLoad, voters: two, then: read(frequentReads, ms)},
	} {
		var p Policy
		for range cmp.Or(c.rounds, busyRounds) {
			p.Round(start, cmp.Or(c.took, 3*ms), c.load, c.voters)
		}
		p.Acknowledged("b", 2, 10)
		if c.then != nil {
			c.then(&p)
		}

		now := start.Add(c.after)
		got := slices.DeleteFunc([]Follower{"b", "c", "d"}, func(f Follower) bool { return !p.Pauses(now, f) })
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: pauses %v, want %v", name, got, c.want)
		}
		if after, hedged := p.Overdue(now); hedged != (c.want != nil) || hedged && after != 6*ms {
			t.Errorf("%s: overdue after %v, %t", name, after, hedged)
		}
	}
}
