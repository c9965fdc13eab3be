package overview

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

// jobConditions are the rows about jobs in TestEachConditionRaisesItsAlarm. A long first attempt, and a
// schedule without a next run, are not late.
var jobConditions = map[string]func(*View, *Member){
	"jobs-dead queue mails": func(v *View, _ *Member) {
		v.Queues = []Queue{{"mails", Jobs{Dead: 1, OldestSeconds: OldJob.Seconds() - 1}}}
	},
	"jobs-old queue mails": func(v *View, _ *Member) {
		v.Queues = []Queue{{"mails", Jobs{Ready: 1, OldestSeconds: OldJob.Seconds()}}}
	},
	"queue-unfit queue mails": func(v *View, _ *Member) {
		v.Spaces = []Space{{Name: "mails", Obstacle: jobstate.ObstacleOf(&space.Definition{MemoryLimit: 1 << 20})}}
	},
	"schedule-late schedule shop/gone, schedule-late schedule shop/retried": func(v *View, _ *Member) {
		late := v.At.Add(-LateRun)
		v.Schedules = []jobstate.Schedule{
			{Unit: "shop", Name: "gone", Next: late}, {Unit: "shop", Name: "retried", Next: late, Running: true, Attempts: 1},
			{Unit: "shop", Name: "long", Next: late, Running: true}, {Unit: "shop", Name: "unknown"},
		}
	},
}

// The age of a backlog that moves is that of its first job, although each job is first only briefly.
func TestAgesFollowABacklog(t *testing.T) {
	const delay = 400 // seconds; one job arrives and one leaves in each
	var ages Ages
	start := time.Now()
	for second := 0; second < 2000; second += 2 {
		age := ages.Of(0, 1, space.Seq(max(second-delay, 0)), space.Seq(second), start.Add(time.Duration(second)*time.Second))
		ages.sweep()
		if want := time.Duration(min(second, delay)) * time.Second; age > want || age < want-markEvery {
			t.Fatalf("after %d s the age is %v, want %v", second, age, want)
		}
	}
	if ages.sweep(); len(ages.backlogs) > 0 {
		t.Error("an empty queue is remembered")
	}
}
