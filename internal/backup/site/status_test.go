package site_test

import (
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/site"
)

// A standby's lag is that of its slowest live member, also by a clock that is behind, and each obstacle is named.
func TestSummarize(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	ago := func(seconds int) time.Time { return now.Add(-time.Duration(seconds) * time.Second) }
	for name, tc := range map[string]struct {
		change          func(second *repo.Progress)
		clock           time.Duration
		stored, applied float64
		problem         string
	}{
		"healthy":      {change: func(*repo.Progress) {}, stored: 2, applied: 2},
		"slow":         {change: func(p *repo.Progress) { p.Applied = ago(25) }, stored: 2, applied: 25, problem: "25 seconds behind"},
		"silent":       {change: func(p *repo.Progress) { p.At, p.Applied = ago(60), ago(60) }, stored: 2, applied: 60, problem: "only 1 of the 2"},
		"all silent":   {change: func(*repo.Progress) {}, clock: time.Minute, stored: 62, applied: 62, problem: "no member has reported since"},
		"loading":      {change: func(p *repo.Progress) { p.Applied = time.Time{} }, stored: 2, problem: "loading"},
		"older":        {change: func(p *repo.Progress) { p.Level-- }, stored: 2, applied: 2, problem: "w2 knows levels up to 16"},
		"in trouble":   {change: func(p *repo.Progress) { p.Trouble = "damage" }, stored: 2, applied: 2, problem: "w2: damage"},
		"clock behind": {change: func(p *repo.Progress) { p.Lag = 4 * time.Second }, clock: -10 * time.Second, stored: 4, applied: 4},
	} {
		p := &repo.Primary{Site: "east", Generation: 3, Until: ago(2), Level: 17}
		reports := []repo.Progress{{Site: "east", Member: "left over"}}
		for _, member := range []string{"w1", "w2"} {
			reports = append(reports, repo.Progress{Site: "west", Member: member, At: now, Applied: p.Until, Expect: 2, Level: 17})
		}
		tc.change(&reports[2])
		s := site.Summarize(p, reports, now.Add(tc.clock))
		west, applied := s.Find("west"), 0.0
		if west.AppliedLagSeconds != nil {
			applied = *west.AppliedLagSeconds
		}
		if problem := west.Problem(); len(s.Sites) != 2 || s.StoredLagSeconds != tc.stored || applied != tc.applied ||
			!strings.Contains(problem, tc.problem) || (problem == "") != (tc.problem == "") {
			t.Errorf("%s: lags of %v and %v, and %q, in %+v", name, s.StoredLagSeconds, applied, problem, s)
		}
	}
}

// A copied configuration makes two grids of one name, which a promotion would both start.
func TestTwoGridsOfOneNameBlockAPromotion(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for expect, blocked := range map[int]bool{1: true, 2: false} {
		reports := []repo.Progress{{Site: "west", Member: "a", At: now, Applied: now, Expect: expect}, {Site: "west", Member: "b", At: now, Applied: now, Expect: 1}}
		if blocks := site.Summarize(&repo.Primary{Site: "east", Until: now}, reports, now).BlocksPromotion("west"); (len(blocks) > 0) != blocked {
			t.Errorf("two members, and --expect %d: %q", expect, blocks)
		}
	}
}
