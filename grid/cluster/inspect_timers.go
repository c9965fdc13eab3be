package cluster

import (
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// maxReadyTimers limits the due timers that a sample counts in a partition, because it delays the group's commands.
const maxReadyTimers = 32

// splitTimers corrects the counts of a queue of timers, whose entries are all visible. Only those that are due are ready.
func splitTimers(jobs *overview.Jobs, p *space.Partition, id space.ID, now time.Time) {
	jobs.Waiting, jobs.Ready, jobs.OldestSeconds, jobs.Timers = jobs.Waiting+jobs.Ready, 0, 0, true
	ranking, err := space.NewRanking(space.Sort{By: jobstate.TimerDueField, Limit: maxReadyTimers})
	due, unfit := jobstate.TimersDueBy(now)
	if err != nil || unfit != nil || p.Rank(ranking, id, nil, due, false) != space.OK {
		return
	}
	if ready, _ := ranking.Page(); len(ready) > 0 {
		jobs.Waiting, jobs.Ready = jobs.Waiting-len(ready), len(ready)
		jobs.OldestSeconds = now.Sub(jobstate.TimerDue(ready[0].Value)).Seconds()
	}
}
