package provision

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// forgetInterval is the pause between two attempts to forget a schedule that an ended process has still claimed.
const forgetInterval = time.Second

// scheduleNote lets a provisioner, or its successor, forget the schedules that only a rejected version had. Nothing would
// run them, and they would raise schedule-late. It forgets those that are neither kept nor in any instance.
type scheduleNote struct {
	// Kept are the schedules from before an update. One that the update drops keeps its state for a rollback.
	Kept []string `json:"kept"`
	// NeedsInstance says that Kept lacks schedules of the current version, so that only an instance can protect them.
	NeedsInstance bool `json:"needs_instance,omitempty"`

	tried time.Time
}

// noteSchedules records the schedules before a change of version. A rollback does not keep those of the version that
// it leaves. If an earlier note is still there, that holds on.
func (p *provisioner) noteSchedules(ctx context.Context, rollback bool) {
	ctx, cancel := context.WithTimeout(ctx, 3*requestTime) // unlike the requests of a step, it is not repeated
	defer cancel()
	if p.saved.Schedules == nil {
		stored, err := p.storedSchedules(ctx)
		if p.warn("list the schedules, so a rollback will not forget any", err); err != nil {
			return
		}
		p.saved.Schedules = &scheduleNote{Kept: stored}
	}
	if note := p.saved.Schedules; rollback && slices.ContainsFunc(note.Kept, p.hasSchedule) {
		note.Kept, note.NeedsInstance = slices.DeleteFunc(note.Kept, p.hasSchedule), true
	}
	p.warn("save the state", p.dir.save(p.saved))
}

// forgetSchedules acts on the note once the processes have settled. It returns what it is waiting for, or "".
func (p *provisioner) forgetSchedules(ctx context.Context, now time.Time) (waits string) {
	const pending = "the schedules of the other version to be forgotten"
	note := p.saved.Schedules
	switch {
	case note == nil || note.NeedsInstance && len(p.signal.Instances) == 0:
		return ""
	case now.Sub(note.tried) < forgetInterval:
		return pending
	}
	note.tried = now
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	stored, err := p.storedSchedules(ctx)
	// The list of instances may still have the worker that has just ended, and its schedules.
	lingers := func(in dispatch.Instance) bool { return in.Worker && p.find(in.Name) == nil && p.dir.hasLog(in.Name) }
	if err != nil || slices.ContainsFunc(p.signal.Instances, lingers) {
		return pending
	}
	for _, name := range stored {
		if slices.Contains(note.Kept, name) || p.hasSchedule(name) {
			continue
		}
		switch err := jobs.ForgetSchedule(ctx, p.grid, p.file.Unit, name); {
		case err == nil:
			p.sayf("forgot schedule %s, which version %s does not have", name, p.saved.Current)
		case !errors.Is(err, grid.ErrNotFound):
			waits = pending
			p.warn("forget a schedule", err)
		}
	}
	if waits == "" {
		p.saved.Schedules = nil
		p.warn("save the state", p.dir.save(p.saved))
	}
	return waits
}

func (p *provisioner) storedSchedules(ctx context.Context) (names []string, _ error) {
	all, err := jobs.Schedules(ctx, p.grid)
	for _, s := range all {
		if s.Unit == p.file.Unit {
			names = append(names, s.Name)
		}
	}
	return names, err
}

// hasSchedule reports whether an instance has a schedule.
func (p *provisioner) hasSchedule(name string) bool {
	return slices.ContainsFunc(p.signal.Functions, func(f dispatch.Function) bool { return f.Kind == string(hosting.Every) && f.Name == name })
}
