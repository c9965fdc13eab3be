package harness

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

const (
	// takeoverTime is how long the others may take until all that a dead leader
	// led is served again.
	takeoverTime = 20 * time.Second
	// goneTime is how long a member stays away after that.
	goneTime = time.Second
)

// KillLeader kills a member, waits until others lead what it led, and starts it again. It
// returns the time from the kill until all of that was served in a later term, also when
// the member does not come back; 0 says that it led nothing, or did not die of the kill.
func KillLeader(ctx context.Context, cluster *lab.Lab, victim *lab.Member, sayf func(format string, args ...any)) (gap time.Duration, err error) {
	terms, err := serving(ctx, victim)
	if err != nil {
		return 0, fmt.Errorf("ask member %s what it leads: %w", victim.Name(), err)
	}
	dead := victim.Process()
	at := time.Now()
	victim.Kill()
	if len(terms) > 0 && dead.Killed() {
		err := lab.Poll(ctx, takeoverTime, "wait for other leaders", func(ctx context.Context) error { return takenOver(ctx, cluster, victim, terms) })
		if err != nil {
			return 0, err
		}
		gap = time.Since(at)
		sayf("kill -9 %d: member %s, which led groups %v; others lead them %s later", dead.PID(), victim.Name(), slices.Sorted(maps.Keys(terms)), gap.Round(time.Millisecond))
	}
	cli.Sleep(ctx, goneTime)
	if err := victim.Start(); err != nil {
		return gap, err
	}
	return gap, cluster.AwaitReady(ctx)
}

// serving returns the groups that a member serves, with the terms.
func serving(ctx context.Context, m *lab.Member) (map[int]uint64, error) {
	var s lab.Status
	if err := m.Ask(ctx, "status", &s); err != nil {
		return nil, err
	}
	terms := map[int]uint64{}
	for _, g := range s.Groups {
		if g.Serving && g.Group != 0 {
			terms[g.Group] = g.Term
		}
	}
	return terms, nil
}

// takenOver returns an error while a group of a dead member is not served by
// another one in a later term.
func takenOver(ctx context.Context, cluster *lab.Lab, dead *lab.Member, terms map[int]uint64) error {
	served := map[int]uint64{}
	for _, m := range cluster.All() {
		if m == dead {
			continue
		}
		theirs, err := serving(ctx, m)
		if err != nil {
			return err
		}
		for g, term := range theirs {
			served[g] = max(served[g], term)
		}
	}
	for g, term := range terms {
		if served[g] <= term {
			return fmt.Errorf("group %d was led in term %d and is in term %d", g, term, served[g])
		}
	}
	return nil
}
