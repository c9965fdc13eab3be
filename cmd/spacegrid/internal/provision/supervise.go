package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

const (
	// A stopping process is killed after its grace period and this margin.
	workerStopMargin = 5 * time.Second
	memberStopMargin = time.Minute // it also hands over its leaderships and fills its store

	// memberPatience is how many times File.ReadyWithin a member has in an update: it loads its data.
	memberPatience = 4
	// alarmFailures is the number of failures in a row that raises an alarm.
	alarmFailures = 3
)

func (p *provisioner) find(name string) *process {
	if i := slices.IndexFunc(p.processes, func(x *process) bool { return x.Name == name }); i >= 0 {
		return p.processes[i]
	}
	return nil
}

// snapshot returns the processes as values. A member that waits for its restart is included as
// starting, so that no other member is stopped meanwhile.
func (p *provisioner) snapshot() []autoscale.Process {
	all := make([]autoscale.Process, 0, len(p.processes))
	for _, x := range p.processes {
		all = append(all, x.Process)
	}
	for _, m := range p.members.slots {
		if p.find(m.name()) == nil {
			all = append(all, autoscale.Process{Name: m.name(), Member: true, Version: p.goal().MemberVersion, State: autoscale.Starting})
		}
	}
	return all
}

// reap forgets the processes that have ended.
func (p *provisioner) reap(now time.Time) (err error) {
	p.processes = slices.DeleteFunc(p.processes, func(x *process) bool {
		how, ended := x.ended()
		if ended && x.State != autoscale.Stopping && !(x.Member && x.Name == p.members.leaving) {
			err = cmp.Or(err, p.failed(x, "ended ("+how+")", now))
		}
		return ended
	})
	return err
}

// failed handles a process that has ended by itself, could not start, or did not become ready. It
// returns an error if the program has never worked, because then the operator is still watching.
func (p *provisioner) failed(x *process, what string, now time.Time) error {
	// A log may hold users' data, so its text goes to the terminal and only its path to the grid.
	cause := fmt.Sprintf("%s %s; its log is %s", x.Role(), what, p.dir.logPath(x.Name))
	told := cause
	if words := x.lastWords(p.dir); words != "" {
		told = fmt.Sprintf("%s, and ends with: %.300s", cause, words)
	}
	if !p.everReady {
		return errors.New("the program does not start: " + told)
	}
	p.sayf("%s", told)
	switch {
	case p.rollout != nil && x.Runs(p.rollout.To):
		p.rollout.Fail(cause)
	case x.Member:
		p.members.backoff.Fail(cause, now)
	default:
		p.workers.Fail(cause, now)
	}
	return nil
}

// track updates the processes from the grid's list of instances.
func (p *provisioner) track(now time.Time) {
	if p.signal == nil {
		for _, x := range p.processes {
			if !x.Member { // a worker cannot attach to a grid that is down, so its time stands still
				x.unheardAt = now
			}
		}
		return
	}
	listed := map[string]dispatch.Instance{}
	for _, in := range p.signal.Instances {
		listed[in.Name] = in
		if p.claim.held(now) && p.isAbandoned(in) {
			p.sayf("adopted worker %s on %s", in.Name, in.Host)
			p.processes = append(p.processes, &process{Process: autoscale.Process{Name: in.Name, Version: in.Revision, Started: in.ReadySince}, unheardAt: now})
		}
	}
	p.processes = slices.DeleteFunc(p.processes, func(x *process) bool {
		in, ok := listed[x.Name]
		// A restarted member keeps its name, and the list may still show the process before it.
		ok = ok && (x.PID == 0 || in.Revision == x.Version)
		x.update(in, ok, now)
		p.everReady = p.everReady || x.wasReady
		return x.record == "" && (!ok || !p.claim.held(now))
	})
}

// isAbandoned reports whether an instance is a worker that a provisioner with another state
// directory has started. Workers that were started in other ways count, but are left alone.
func (p *provisioner) isAbandoned(in dispatch.Instance) bool {
	return in.Worker && p.isWorkerName(in.Name) && in.State == dispatch.Ready && p.find(in.Name) == nil &&
		!p.dir.hasLog(in.Name) // the list may still show a worker of this directory that has just ended
}

func (p *process) update(in dispatch.Instance, listed bool, now time.Time) {
	ready := listed && in.State == dispatch.Ready
	if listed {
		p.grace, p.Calls, p.Why = in.Grace, autoscale.Calls{}, in.Why
		for _, c := range []dispatch.Counts{in.Calls, in.Jobs, in.Methods} {
			failed := c.Failed + c.Panicked + c.TimedOut
			p.Calls.Total += c.Completed + c.Refused + failed
			p.Calls.Failed += failed
		}
		p.Functions = make(map[string]autoscale.Calls, len(in.Functions))
		for i := range in.Functions {
			f := &in.Functions[i]
			p.Functions[f.Kind+" "+f.Name] = autoscale.Calls{Total: f.Runs, Failed: f.Errors}
		}
		if p.PID == 0 && p.record != "" {
			p.PID = in.PID
		}
	}
	// A worker that reports why it is not ready, such as a stale view, gains nothing by a restart.
	if ready || p.wasReady && listed && in.State == dispatch.Unready {
		p.wasReady, p.unheardAt = true, now
	}
	switch {
	case p.State == autoscale.Stopping:
	case ready:
		p.State = autoscale.Ready
	default:
		p.State = autoscale.Starting
	}
}

// enforceDeadlines stops workers that do not become ready, and kills processes that do not stop.
// A slow member is never stopped for that alone: it may be loading its data.
func (p *provisioner) enforceDeadlines(ctx context.Context, now time.Time) (err error) {
	for _, x := range p.processes {
		limit, onTrial := p.file.ReadyWithin, p.rollout != nil && x.Runs(p.rollout.To)
		if onTrial {
			limit = p.newReadyWithin
		}
		if x.Member {
			limit *= memberPatience
		}
		switch {
		case x.State == autoscale.Stopping:
			if now.After(x.killAt) {
				p.sayf("%s has not stopped in time: killing it", x.Role())
				signalGroup(x.PID, syscall.SIGKILL)
				x.killAt = now.Add(workerStopMargin)
			}
		case x.State == autoscale.Ready || now.Sub(x.unheardAt) < limit:
		case !x.Member && x.wasReady:
			p.stop(ctx, x, now)
			err = cmp.Or(err, p.failed(x, fmt.Sprintf("has been silent for %v", limit), now))
		case !x.Member:
			p.stop(ctx, x, now)
			err = cmp.Or(err, p.failed(x, fmt.Sprintf("was not ready with unit %s within %v (ready_within)", p.file.Unit, limit), now))
		case onTrial:
			err = cmp.Or(err, p.failed(x, fmt.Sprintf("was not ready within %v", limit)+inBrackets(x.Why), now))
		}
	}
	return err
}

func inBrackets(text string) string {
	if text == "" {
		return ""
	}
	return " (" + text + ")"
}

// stop tells a process to finish its work and end.
func (p *provisioner) stop(ctx context.Context, x *process, now time.Time) {
	if x.PID == 0 {
		if p.grid == nil {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, requestTime)
		defer cancel()
		err := engine.Host(p.grid).Dispatcher().StopWorker(ctx, x.Name)
		if p.warn("stop a worker", err); err != nil {
			return // the next step tries again
		}
	}
	signalGroup(x.PID, syscall.SIGTERM)
	x.State, x.killAt = autoscale.Stopping, now.Add(x.grace+workerStopMargin)
	if x.Member {
		x.killAt = now.Add(x.grace + memberStopMargin)
	}
}

// stopAll stops the workers or the members, and waits until the local ones have ended.
func (p *provisioner) stopAll(ctx context.Context, members bool) {
	for _, x := range p.processes {
		if x.Member == members && x.State != autoscale.Stopping {
			p.stop(ctx, x, time.Now())
		}
	}
	for {
		p.processes = slices.DeleteFunc(p.processes, func(x *process) bool {
			if x.Member != members {
				return false
			}
			_, ended := x.ended()
			switch late := time.Since(x.killAt); {
			case ended || x.PID == 0:
				return true
			case late > workerStopMargin:
				p.sayf("warning: %s (PID %d) does not end although it was killed", x.Role(), x.PID)
				return true
			case late > 0:
				p.sayOncef("kill "+x.Name, "%s has not stopped in time: killing it", x.Role())
				signalGroup(x.PID, syscall.SIGKILL)
			}
			return false
		})
		if !slices.ContainsFunc(p.processes, func(x *process) bool { return x.Member == members }) {
			return
		}
		if !members && p.grid != nil && p.claim.claim != nil {
			p.renewClaim(ctx) // a successor must not adopt workers that are stopping
		}
		time.Sleep(busyInterval / 4)
	}
}
