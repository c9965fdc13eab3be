package trial

import (
	"context"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// leaderKiller kills members that lead, one after the other, and starts them
// again. It counts a kill if the member said just before that it served groups, if
// it died of it, and if others then served all of these in a later term.
type leaderKiller struct {
	work   *work
	killed int
	gaps   []time.Duration // from each kill until all was served again
}

// run kills until ctx ends or a member does not come back, and leaves all members
// running.
func (k *leaderKiller) run(ctx, whole context.Context) error {
	last := ""
	for {
		begun := time.Now()
		led, err := k.work.cluster.AwaitSpread(whole, 1)
		if err != nil {
			return err
		}
		if !cli.Sleep(ctx, k.work.flags.killEvery/4) { // a little work before each kill
			return nil
		}
		victim := k.choose(led, last)
		last = victim.Name()
		if err := k.strike(whole, victim); err != nil {
			return err
		}
		if !cli.Sleep(ctx, time.Until(begun.Add(k.work.flags.killEvery))) {
			return nil
		}
	}
}

// choose takes the member that leads most, but not the same one twice if others
// lead too.
func (k *leaderKiller) choose(led map[string][]int, last string) *lab.Member {
	if len(led) > 1 {
		delete(led, last)
	}
	return k.work.cluster.Busiest(led)
}

// strike kills a member, waits until others lead what it led, and starts it again.
func (k *leaderKiller) strike(ctx context.Context, victim *lab.Member) error {
	gap, err := harness.KillLeader(ctx, k.work.cluster, victim, k.work.sayf)
	if gap > 0 {
		k.killed++
		k.gaps = append(k.gaps, gap)
	}
	return err
}

// longest returns the longest gap.
func (k *leaderKiller) longest() time.Duration {
	if len(k.gaps) == 0 {
		return 0
	}
	return slices.Max(k.gaps)
}
