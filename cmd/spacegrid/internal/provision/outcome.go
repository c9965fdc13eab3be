package provision

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

const (
	// waitsForCheck is Update.Waits from an outcome until followUpdate has compared it with the instances.
	waitsForCheck = "the list of instances"
	// answerPatience is how long after an update a member may fail to answer before it counts as outdated.
	answerPatience = 5 * time.Second
	// maxNamed limits the instances that one message names.
	maxNamed = 10
)

// stepLimit is how long an update waits for one process to be replaced, or for the raft groups to allow that.
func stepLimit(readyWithin time.Duration) time.Duration {
	return memberPatience*readyWithin + 2*memberStopMargin
}

// setUpdate changes the published update, and prints what is new.
func (p *provisioner) setUpdate(u autoscale.Update) {
	old := p.status.Update
	p.status.Update = u
	// Success is printed only once it has been checked.
	if unchecked := u.State == autoscale.UpdateDone && u.Waits == waitsForCheck; !unchecked {
		p.sayOncef("update "+u.Request, "update %s → %s %s: %s", u.From, u.To, u.State, u.Detail)
	}
	if u.Waits != old.Waits && u.Waits != "" && u.Waits != waitsForCheck {
		p.sayf("waiting for %s", u.Waits)
	}
	if u.Request != old.Request {
		delete(p.said, "update "+old.Request)
	}
}

// followUpdate says what the running update waits for. After its outcome, it does so until the processes have followed,
// and compares a success with the list of all instances. observed says that this step has the claim and a signal.
func (p *provisioner) followUpdate(ctx context.Context, observed bool, health memberHealth, now time.Time) {
	if r := p.rollout; r != nil {
		if r.Waits = autoscale.Awaited(p.goal(), p.snapshot(), health.unhealthy); r.State == autoscale.UpdateRunning {
			p.setUpdate(r.Update)
			return
		}
		p.finishRollout()
	}
	waits := "the load signal"
	if observed {
		if waits = p.awaitedAfterOutcome(health); waits == "" {
			waits = p.forgetSchedules(ctx, now)
		}
	}
	u := p.status.Update
	if u.Waits == "" && (u.State != autoscale.UpdateIncomplete || !observed) {
		return
	}
	if u.Waits != "" {
		u.Waits = waits
	}
	succeeded := u.State == autoscale.UpdateDone || u.State == autoscale.UpdateIncomplete
	if succeeded && observed {
		p.confirm(&u, health, now)
	}
	if limit := stepLimit(p.file.ReadyWithin) * time.Duration(len(p.members.slots)+1); u.Waits != "" && now.Sub(p.outcomeAt) >= limit {
		if u.Detail, u.Waits = fmt.Sprintf("%s; after %v, the provisioner is still waiting for %s", u.Detail, limit, u.Waits), ""; succeeded {
			u.State = autoscale.UpdateIncomplete
		}
	}
	p.setUpdate(u)
}

// awaitedAfterOutcome says what is left until all processes have the current version and have been ready with it.
func (p *provisioner) awaitedAfterOutcome(health memberHealth) string {
	left := slices.DeleteFunc(p.snapshot(), func(s autoscale.Process) bool {
		x := p.find(s.Name)
		return x != nil && x.wasReady && x.Runs(p.saved.Current)
	})
	if len(left) == 0 {
		return ""
	}
	return autoscale.Awaited(p.goal(), left, health.unhealthy)
}

// confirm lets an update count as done only while every instance is known to run the current version.
func (p *provisioner) confirm(u *autoscale.Update, health memberHealth, now time.Time) {
	if u.Request == p.restartRequest {
		if others := p.instances(func(in dispatch.Instance) bool { return !p.owns(in) }); len(others) > 0 {
			u.State, u.Detail = autoscale.UpdateFailed, fmt.Sprintf("the provisioner has restarted its own processes, but it has not started %s: restart that yourself", enumerate(others))
		}
		return
	}
	outdated := p.instances(func(in dispatch.Instance) bool { return !p.runsVersion(in, p.saved.Current) })
	// A member that is not listed may have any version. One that does not answer counts only if members have the unit.
	unknown := slices.Clone(health.deploying)
	if slices.ContainsFunc(p.signal.Instances, func(in dispatch.Instance) bool { return !in.Worker }) {
		unknown = append(unknown, p.signal.Missing...)
	}
	if len(outdated) == 0 && len(unknown) > 0 && u.Waits == "" && now.Sub(p.outcomeAt) < answerPatience {
		u.Waits = "member " + unknown[0] + " to report its version"
	}
	for _, name := range unknown {
		outdated = append(outdated, "member "+name+" (not ready, or silent)")
	}
	switch {
	case len(outdated) > 0:
		u.State = autoscale.UpdateIncomplete
		u.Detail = fmt.Sprintf("version %s runs on the provisioner's processes, but not on %s", p.saved.Current, enumerate(outdated))
	case u.State == autoscale.UpdateIncomplete:
		u.State, u.Detail = autoscale.UpdateDone, "every instance has it now"
	}
}

// instances names the listed instances that match. It leaves out the provisioner's workers that have just ended.
func (p *provisioner) instances(match func(dispatch.Instance) bool) (names []string) {
	for _, in := range p.signal.Instances {
		if ended := in.Worker && p.find(in.Name) == nil && p.dir.hasLog(in.Name); !ended && match(in) {
			names = append(names, autoscale.Process{Name: in.Name, Member: !in.Worker}.Role())
		}
	}
	return names
}

func (p *provisioner) owns(in dispatch.Instance) bool {
	x := p.find(in.Name)
	return x != nil && x.Member != in.Worker
}

// runsVersion reports whether an instance runs a version. One that no provisioner has started does if it has the same
// executable. Its arguments are those of whoever started it.
func (p *provisioner) runsVersion(in dispatch.Instance, version string) bool {
	if in.Revision != "" || in.Program == "" {
		return in.Revision == version
	}
	if words, err := p.dir.command(version); err == nil && p.hashed.version != version {
		if hash, err := serve.HashProgram(words[0]); err == nil {
			p.hashed = programHash{version, hash}
		}
	}
	return p.hashed == programHash{version, in.Program}
}

// programHash is the hash of a version's executable.
type programHash struct{ version, hash string }

func enumerate(names []string) string {
	if len(names) > maxNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), len(names)-maxNamed)
	}
	return english.WordSeries(names, "and")
}
