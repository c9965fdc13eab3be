package cluster

import (
	"cmp"
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

const (
	// planEvery is how often the members' memory is collected while the number of groups depends on it.
	planEvery = 2 * time.Second
	// hurriedSplit replaces a longer grow-after once a member's memory is at budget.High, shortly before
	// writes are refused.
	hurriedSplit = 2 * planEvery
)

// groupPlanner debounces control.NextGroups, and records an answer that has lasted. It belongs to a
// groupBalancer.
type groupPlanner struct {
	n *localNode

	surveyed time.Time
	surveys  surveys // nil while the number of groups does not depend on memory

	direction int       // of the last answer: 1 for more groups, -1 for fewer
	since     time.Time // when the answers took that direction
	told      bool      // an operator has just chosen the policy, so a merge does not wait
}

func (p *groupPlanner) round(ctx context.Context, s *State, now time.Time) error {
	if !control.DependsOnMemory(s) {
		*p = groupPlanner{n: p.n}
		return nil
	}
	if now.Sub(p.surveyed) < planEvery {
		return nil
	}
	p.surveyed, p.surveys = now, surveyCollector{p.n}.all(ctx, s)
	if rebalanceBlocker(s, p.surveys) != "" {
		p.direction = 0
		return nil
	}
	usage, whole := p.surveys.usage(s)
	if !whole {
		return errUnsettled
	}
	want, next := control.WantedGroups(s), control.NextGroups(s, usage)
	if direction := cmp.Compare(next, want); direction != p.direction {
		p.direction, p.since = direction, now
	}
	p.told = p.told && next < want
	if next == want || now.Sub(p.since) < p.delay(s, usage) {
		return nil
	}
	if err := p.n.DecideOrFail(ctx, &control.PlanGroups{Groups: next, Version: s.Version}); err != nil {
		return err
	}
	p.direction = 0
	if next > want {
		p.n.Log.Info("the data is spread over more groups, because a member needs half of its memory", "groups", next)
	} else {
		p.n.Log.Info("groups are merged, because every member stays below a third of its memory", "groups", next)
	}
	return nil
}

// delay returns how long answers in the present direction must last.
func (p *groupPlanner) delay(s *State, usage control.Usage) time.Duration {
	pace := control.ScaleOf(s).Pace()
	switch {
	case p.told:
		return 0
	case p.direction < 0:
		return pace.ShrinkAfter
	}
	for _, use := range usage.Memory {
		if budget.MemoryLevel(use.Limit, use.Needed, budget.Normal) >= budget.High {
			return min(pace.GrowAfter, hurriedSplit)
		}
	}
	return pace.GrowAfter
}
