package provision

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// workerInfix marks the names of workers that a provisioner has started: UNIT-worker-RANDOM.
const workerInfix = "-worker-"

func (p *provisioner) isWorkerName(name string) bool {
	id, ok := strings.CutPrefix(name, p.file.Unit+workerInfix)
	return ok && len(id) == 8 && strings.Trim(id, "0123456789abcdef") == ""
}

// fixedInstances counts the instances that are not this provisioner's workers: its members, and
// whatever else has the unit.
func (p *provisioner) fixedInstances(now time.Time) (n int) {
	for _, m := range p.members.slots {
		if now.Sub(m.lastReady) < memberAbsence {
			n++
		}
	}
	for _, in := range p.signal.Instances {
		own := p.isWorkerName(in.Name) || !in.Worker && p.members.slot(in.Name) != nil
		if !own && in.State == dispatch.Ready {
			n++
		}
	}
	return n
}

// decide updates the number of instances that should run. It needs a signal.
func (p *provisioner) decide(now time.Time) {
	fixed := p.fixedInstances(now)
	if p.scaler == nil {
		p.scaler = &autoscale.Scaler{Count: fixed}
		for _, x := range p.processes {
			if !x.Member && x.State != autoscale.Stopping {
				p.scaler.Count++
			}
		}
	}
	// A count below the fixed instances would make steps that start nothing, and so cannot help.
	d := p.declaration
	d.Instances, d.Override = d.Limits(now), autoscale.Override{}
	d.Instances.Min = min(max(d.Instances.Min, fixed), d.Instances.Max)

	var decision *autoscale.Decision
	if *p.scaler, decision = autoscale.Decide(d, *p.scaler, &p.signal.Load, now); decision != nil {
		p.record(*decision)
	}
	p.wantWorkers = max(p.scaler.Count-fixed, 0)
}

func (p *provisioner) record(d autoscale.Decision) {
	p.status.Record(d)
	p.sayf("%s (%s): %s", d.Change(), d.Reason, d.Detail)
}

func (p *provisioner) goal() autoscale.Goal {
	if p.rollout != nil {
		return p.rollout.Goal(p.wantWorkers)
	}
	return autoscale.Goal{Workers: p.wantWorkers, WorkerVersion: p.saved.Current, MemberVersion: p.saved.Current, MembersNow: p.membersNow}
}

// act carries out the plan. Unless mayScale is set, it leaves the workers as they are.
func (p *provisioner) act(ctx context.Context, mayScale, membersReady bool, now time.Time) error {
	plan := autoscale.Plan(p.goal(), p.snapshot(), membersReady)
	for _, name := range plan.Stop {
		if x := p.find(name); x != nil && (mayScale || x.Member) {
			p.stop(ctx, x, now)
		}
	}
	if !mayScale {
		return nil
	}
	starting := slices.ContainsFunc(p.processes, func(x *process) bool { return !x.Member && x.State == autoscale.Starting })
	p.workers.Observe(!starting && len(plan.Start) == 0, now)
	for _, version := range plan.Start {
		if !p.workers.Allows(now) || !p.declareWorkerUser(ctx) {
			break
		}
		if err := p.startWorker(version, now); err != nil {
			return err
		}
	}
	if !starting && len(plan.Start)+len(plan.Stop) == 0 && p.signal.Load.Instances == p.scaler.Count {
		p.everReady = true
		p.sayOncef("ready", "%s ready", english.Plural(p.scaler.Count, "instance is", "instances are"))
	}
	return nil
}

func (p *provisioner) startWorker(version string, now time.Time) error {
	var addrs []string
	for _, m := range p.grid.Members() {
		addrs = append(addrs, m.Peer)
	}
	p.warn("remove old logs", p.dir.pruneLogs(func(name string) bool { return p.isWorkerName(name) && p.find(name) == nil }))
	name := fmt.Sprintf("%s%s%08x", p.file.Unit, workerInfix, rand.Uint32())
	return p.start(autoscale.Process{Name: name, Version: version}, []string{"--worker", "--name", name, "--addr", strings.Join(addrs, ",")}, nil, now)
}

// start starts a process. Its error is that of failed.
func (p *provisioner) start(info autoscale.Process, args, env []string, now time.Time) error {
	info.State, info.Started = autoscale.Starting, now
	var x *process
	words, err := p.dir.command(info.Version)
	if err == nil {
		x, err = startProcess(p.dir, p.base, info, append(p.withLogin(words, info.Member), args...), env)
	}
	if err != nil {
		return p.failed(&process{Process: info}, fmt.Sprintf("could not be started (%v)", err), now)
	}
	p.processes = append(p.processes, x)
	return nil
}
