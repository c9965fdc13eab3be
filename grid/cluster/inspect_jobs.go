package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/status/meter"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// queuesOf returns the first overview.MaxSpaces spaces that limit attempts, as every queue of a unit
// does. Below LevelStructures there are none, because some members might not report their jobs.
func queuesOf(s *State) (queues []*space.Definition) {
	for i := range s.Spaces {
		if def := &s.Spaces[i]; def.MaxAttempts > 0 && s.Level >= space.LevelStructures && len(queues) < overview.MaxSpaces {
			queues = append(queues, def)
		}
	}
	return queues
}

// obstacleOf returns what keeps a space from being a reliable queue, or nil if nothing does or it is no queue.
func obstacleOf(def *space.Definition) *jobstate.Obstacle {
	if def.MaxAttempts == 0 {
		return nil
	}
	return jobstate.ObstacleOf(def)
}

// sampleJobs adds the queues and schedules of a group to its content, and reports whether it could.
func (in inspector) sampleJobs(ctx context.Context, g GroupID, content *overview.Content) bool {
	s, h := in.n.Cluster.State(), in.n.groups[g].Load()
	queues := queuesOf(s)
	tasks, scheduled := s.Space(jobstate.TaskSpace)
	if scheduled = scheduled && s.Level >= space.LevelStructures; h == nil || len(queues) == 0 && !scheduled {
		return true
	}
	content.Queues = map[string]overview.Jobs{}
	return h.Raft.Inspect(ctx, func() {
		for id, p := range h.FSM.All() {
			if int(id) >= len(s.Table) || s.Table[id] != g {
				continue // it is moving, and is counted in the other group
			}
			for _, def := range queues {
				content.Queues[def.Name] = content.Queues[def.Name].Plus(in.jobsIn(p.Partition, def))
			}
			if scheduled {
				content.Schedules = appendSchedules(content.Schedules, p.Partition, tasks.ID)
			}
		}
	}) == nil
}

func (in inspector) jobsIn(p *space.Partition, def *space.Definition) overview.Jobs {
	jobs := overview.Jobs{
		Ready: p.CountJobs(def.ID, space.JobReady), Running: p.CountJobs(def.ID, space.JobRunning),
		Waiting: p.CountJobs(def.ID, space.JobDelayed), Dead: p.CountJobs(def.DeadLetter, space.JobReady),
	}
	p.Jobs(def.ID, space.JobReady, 0, func(first space.Entry) bool {
		jobs.OldestSeconds = in.n.monitor.Ages.Of(p.ID(), def.ID, first.Version, p.Changelog().Last(), time.Now()).Seconds()
		return false
	})
	if jobs.Waiting > 0 && in.n.Cluster.State().Level >= space.LevelIndexChecks {
		jobs.Unstored = firstUnstored(p, def.ID, in.n.cfg.Wall())
	}
	if jobstate.HasTimers(def) {
		splitTimers(&jobs, p, def.ID, in.n.cfg.Wall())
	}
	if e, ok := p.RecentEntry(def.DeadLetter); ok {
		if jobs.Failure = jobstate.FailureOf(e.Value); jobs.Failure != nil {
			jobs.Failure = jobstate.ExplainDead(e.Value, def.MaxAttempts)
		}
	}
	return jobs
}

// firstUnstored returns the oldest job that waits for the tables, or nil. It runs on the apply goroutine, so it examines only the
// first of the delayed jobs.
func firstUnstored(p *space.Partition, queue space.ID, now time.Time) (job *overview.UnstoredJob) {
	left := 256
	p.Jobs(queue, space.JobDelayed, 0, func(e space.Entry) bool {
		if awaits := (&jobstate.Found{Entry: e}).Awaits(); awaits != nil {
			job = &overview.UnstoredJob{Reader: awaits.Reader, Seconds: now.Sub(awaits.Since).Seconds()}
		}
		left--
		return job == nil && left > 0
	})
	return job
}

func appendSchedules(dst []jobstate.Schedule, p *space.Partition, tasks space.ID) []jobstate.Schedule {
	for _, state := range []space.JobState{space.JobReady, space.JobRunning, space.JobDelayed} {
		p.Jobs(tasks, state, 0, func(e space.Entry) bool {
			if s, ok := jobstate.ScheduleOf(&e, state); ok && len(dst) < overview.MaxSchedules {
				dst = append(dst, s)
			}
			return len(dst) < overview.MaxSchedules
		})
	}
	return dst
}

// operations returns what this member has served of each of the first overview.MaxSpaces spaces.
func (in inspector) operations() map[string]meter.Operations {
	s, byName := in.n.Cluster.State(), map[string]meter.Operations{}
	byID := in.n.monitor.Usage.Spaces(func(id space.ID) bool {
		_, ok := s.SpaceByID(id)
		return ok
	})
	for i := range min(len(s.Spaces), overview.MaxSpaces) {
		if ops, ok := byID[s.Spaces[i].ID]; ok {
			byName[s.Spaces[i].Name] = ops
		}
	}
	return byName
}

// hotKeys returns the keys of a space that this member has served most.
func (in inspector) hotKeys(name string) []meter.HotKey {
	if def, ok := in.n.Cluster.State().Space(name); ok {
		return in.n.monitor.Usage.HotKeys(def.ID)
	}
	return []meter.HotKey{}
}
