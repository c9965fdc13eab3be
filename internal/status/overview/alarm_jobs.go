package overview

import (
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

const (
	// OldJob is how long a job may be ready without being claimed.
	OldJob = 5 * time.Minute
	// UnstoredJobAge is how long a job may wait for the tables.
	UnstoredJobAge = time.Minute
	// LateRun is how long after its time a scheduled run may still be failing, or not have begun.
	LateRun = 30 * time.Second
	// maxQuotedError limits the characters of an error in an alarm.
	maxQuotedError = 300
)

func jobsDead(v *View, raise func(Alarm)) {
	for _, q := range v.Queues {
		if q.Dead > 0 {
			raise(Alarm{
				Where: "queue " + q.Name,
				Says:  fmt.Sprintf("Queue %s has %s, which will not run again. %s", q.Name, some(q.Dead, "dead job"), lastError(q.Failure)),
				Do:    "Fix the cause, and retry them; spacegrid jobs list shows each one, and jobs cancel removes it. To retry all:", Command: v.command("jobs retry " + shellWord(q.Name) + " --all"),
			})
		}
	}
}

func jobsOld(v *View, raise func(Alarm)) {
	for _, q := range v.Queues {
		switch age := time.Duration(q.OldestSeconds * float64(time.Second)); {
		case q.Unstored != nil && q.Unstored.Seconds >= UnstoredJobAge.Seconds():
			raise(jobUnstored(v, &q))
		case age < OldJob:
		case q.Timers:
			raise(Alarm{
				Where:   "queue " + q.Name,
				Says:    fmt.Sprintf("Queue %s has at least %s, and one is %s late.", q.Name, some(q.Ready, "due timer"), rough(age)),
				Do:      "Start the unit on every member, or relieve the members. If the program no longer has these timers, drop the space. To see them:",
				Command: v.command("jobs list " + shellWord(q.Name) + " --state ready"),
			})
		default:
			raise(Alarm{
				Where: "queue " + q.Name,
				Says: fmt.Sprintf("Queue %s has %s and %d running, and one has been ready for at least %s.",
					q.Name, some(q.Ready, "ready job"), q.Running, rough(age)),
				Do:      "Start more workers, or look for a slow job or one that holds up its group. To see the jobs and their errors:",
				Command: v.command("jobs list " + shellWord(q.Name)),
			})
		}
	}
}

// jobUnstored tells a job whose transaction is still on its way from one that will get no verdict.
func jobUnstored(v *View, q *Queue) Alarm {
	job := q.Unstored
	a := Alarm{
		Where: "queue " + q.Name,
		Says:  fmt.Sprintf("A job of queue %s has waited for %s until its transaction is in the tables of reader %s.", q.Name, roughSeconds(job.Seconds), job.Reader),
	}
	sink := slices.IndexFunc(v.Sinks, func(s Sink) bool { return s.Name == job.Reader })
	switch {
	case sink >= 0 && v.Sinks[sink].DeadLetters > 0:
		a.Do, a.Command = "It runs when its dead letter is replayed, and is removed when that is dropped. To see the letters:", v.command("pump dead list "+shellWord(job.Reader))
	case sink >= 0 && (v.Sinks[sink].Paused || v.Sinks[sink].Trouble != "" || v.Sinks[sink].LagMillis >= UnstoredJobAge.Milliseconds()/2):
		a.Do, a.Command = "It runs once the sink has caught up. To see why that is behind:", v.command("pump status")
	case slices.ContainsFunc(v.Readers, func(r Reader) bool {
		return r.Name == job.Reader && (r.State != ReaderFollowing || len(r.Differences) > 0)
	}):
		a.Do, a.Command = "It may run once the reader works again. To see why it does not:", v.command("reader status "+shellWord(job.Reader))
	default:
		a.Says += " The sink has left no verdict on it, as after a resync or a restore."
		a.Do = "Look for its rows in the tables. If they are there, let it run with spacegrid jobs release, and otherwise remove it with jobs cancel. To list such jobs:"
		a.Command = v.command("jobs list " + shellWord(q.Name) + " --state waiting")
	}
	return a
}

func queueUnfit(v *View, raise func(Alarm)) {
	for _, s := range v.Spaces {
		if o := s.Obstacle; o != nil {
			a := Alarm{
				Where: "queue " + s.Name, Says: fmt.Sprintf("Queue %s %s.", s.Name, o.Says),
				Do: o.Do + " To see the readers:", Command: v.command("reader status"),
			}
			if o.Flags != "" {
				a.Do, a.Command = o.Do+" For example:", v.command("space alter "+shellWord(s.Name)+" "+o.Flags)
			}
			raise(a)
		}
	}
	var missing []string
	for i := range v.Members {
		if s := v.Members[i].sample; s != nil {
			missing = append(missing, s.MissingQueues...)
		}
	}
	slices.Sort(missing)
	for _, name := range slices.Compact(missing) {
		o := jobstate.Missing()
		raise(Alarm{Where: "queue " + name, Says: fmt.Sprintf("Queue %s %s.", name, o.Says), Do: o.Do + " Then check:", Command: v.command("jobs list " + shellWord(name))})
	}
}

func scheduleLate(v *View, raise func(Alarm)) {
	now := v.At
	for _, m := range v.Members {
		if m.Name == v.By {
			now = now.Add(m.ahead) // schedules run by the member's wall clock, which a program may replace
		}
	}
	for _, s := range v.Schedules {
		late := now.Sub(s.Next)
		if s.Next.IsZero() || late < LateRun || s.Running && s.Attempts == 0 {
			continue
		}
		a := Alarm{
			Where: "schedule " + s.Unit + "/" + s.Name, Command: v.command("jobs schedules"),
			Says: fmt.Sprintf("Schedule %s of unit %s is %s late, and no process runs it.", s.Name, s.Unit, rough(late)),
			Do:   "Start the unit. If the program no longer has this schedule, remove it with spacegrid jobs forget. Then check:",
		}
		if s.Attempts > 0 {
			a.Says = fmt.Sprintf("Schedule %s of unit %s is %s late after %s, and later runs wait. %s",
				s.Name, s.Unit, rough(late), some(s.Attempts, "failed attempt"), lastError(s.Failure))
			a.Do, a.Command = "Fix the cause. The run is retried within a minute, or at once with:", v.command("jobs run "+shellWord(s.Unit)+" "+shellWord(s.Name))
		}
		raise(a)
	}
}

func lastError(f *jobstate.Failure) string {
	if f == nil {
		return "No error is recorded: the worker has died, or is not a unit's."
	}
	return fmt.Sprintf("Last error: %.*s.", maxQuotedError, f.Error)
}
