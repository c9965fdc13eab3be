package provision

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/unitstore"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// chooseVersion sets the current version at the start. That is the program in the file, unless
// processes are running, which only an update replaces, or that program was rolled back.
func (p *provisioner) chooseVersion() error {
	version, err := p.dir.addVersion(p.base, p.file.Run)
	_, noCopy := p.dir.command(p.saved.Current)
	switch s := &p.saved; {
	case err != nil && (noCopy != nil || len(p.processes) == 0):
		return cli.Usagef("%s: %w", p.config.Path, err)
	case err != nil:
		p.warn("read the program", err)
	case noCopy != nil:
		s.Current = version
	case version == s.Current:
	case version == s.Rejected:
		p.sayf("%s is version %s, which was rolled back: spacegrid unit update %s tries it again", p.file.Run[0], version, p.file.Unit)
	case len(p.processes) > 0:
		p.sayf("%s has changed to version %s: spacegrid unit update %s rolls it out", p.file.Run[0], version, p.file.Unit)
	default:
		s.Previous, s.Current = s.Current, version
	}
	return p.saveVersions()
}

// saveVersions saves the state, and removes the copies of versions that nothing needs.
func (p *provisioner) saveVersions() error {
	if err := p.dir.save(p.saved); err != nil {
		return err
	}
	keep := []string{p.saved.Current, p.saved.Previous}
	for _, x := range p.processes {
		keep = append(keep, x.Version)
	}
	return p.dir.pruneVersions(keep...)
}

// takeRequest begins an update, a rollback or a restart if one was requested.
func (p *provisioner) takeRequest(ctx context.Context) {
	taking, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	r, err := unitstore.TakeRequest(taking, p.grid, p.file.Unit)
	if err != nil {
		return // there is none, or the next step reads it
	}
	if p.rollout != nil {
		// A rollback cancels the running update, and a newer update or a restart replaces it.
		p.rollout.Fail("it was cancelled by a later command")
		if r.Rollback {
			p.rollout.Request = r.ID
		}
		if p.finishRollout(); r.Rollback {
			return
		}
	}
	version, err := p.requestedVersion(r)
	u := autoscale.Update{Request: r.ID, From: p.saved.Current, To: version}
	if err == nil && r.MembersFirst && version != u.From {
		err = p.checkMembersFirst(version)
	}
	if err == nil && !r.Rollback && version != u.From {
		u.Warning, err = p.checkFields(ctx, u.From, version)
	}
	switch {
	case err != nil:
		u.State, u.Detail = autoscale.UpdateRefused, err.Error()
		p.status.Update = u
		p.sayf("update %s: %s", u.State, u.Detail)
	case version == u.From && !r.Restart:
		u.State, u.Detail, u.Waits = autoscale.UpdateDone, "the program and its arguments have not changed", waitsForCheck
		p.status.Update, p.outcomeAt = u, time.Now()
	default:
		for _, x := range p.processes {
			x.Restart = r.Restart
		}
		if r.Restart {
			p.restartRequest = r.ID
		} else {
			p.noteSchedules(ctx, r.Rollback)
		}
		p.rollout, p.rollingBack = autoscale.NewRollout(r, u.From, version), r.Rollback
		p.rollout.Patience, p.rollout.Warning = stepLimit(p.newReadyWithin), u.Warning
		if u.Warning != "" {
			p.sayf("warning: %s", u.Warning)
		}
	}
}

// checkMembersFirst refuses to start workers of a version that members lack which this provisioner cannot restart.
func (p *provisioner) checkMembersFirst(version string) error {
	names := p.instances(func(in dispatch.Instance) bool { return !in.Worker && !p.owns(in) && !p.runsVersion(in, version) })
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("the members must come first, but this provisioner has not started %s: restart that with the new program, and update again", enumerate(names))
}

func (p *provisioner) requestedVersion(r autoscale.Request) (string, error) {
	p.newReadyWithin = p.file.ReadyWithin
	if r.Restart {
		return p.saved.Current, nil
	}
	if r.Rollback {
		if p.saved.Previous == "" {
			return "", errors.New("there is no previous version")
		}
		_, err := p.dir.command(p.saved.Previous)
		return p.saved.Previous, err
	}
	file, err := ReadFile(p.config.Path)
	switch {
	case err != nil:
		return "", err
	case file.Unit != p.file.Unit:
		return "", fmt.Errorf("%s now declares unit %s", p.config.Path, file.Unit)
	}
	p.newReadyWithin = file.ReadyWithin
	p.security.addRules(file.WorkerRules)
	return p.dir.addVersion(p.base, file.Run)
}

// advanceRollout lets the rollout judge the processes. Without members, their phase is passed before it is announced.
func (p *provisioner) advanceRollout(health memberHealth, now time.Time) {
	r := p.rollout
	if r == nil {
		return
	}
	if r.Advance(p.snapshot(), health.unhealthy == "", now); r.State == autoscale.UpdateRunning && !p.managesMembers() {
		r.Advance(p.snapshot(), true, now)
	}
}

// finishRollout reports the progress of the rollout, and saves its outcome once it has one. After a
// failure the goal is the current version again, which replaces the new processes.
func (p *provisioner) finishRollout() {
	r, s := p.rollout, &p.saved
	if r == nil {
		return
	}
	if r.State == autoscale.UpdateRunning {
		p.setUpdate(r.Update)
		return
	}
	// followUpdate checks the outcome before it is published.
	r.Waits, p.outcomeAt = waitsForCheck, time.Now()
	p.setUpdate(r.Update)
	for _, x := range p.processes {
		x.Restart = false
	}
	switch {
	case r.From == r.To: // a restart
	case r.State != autoscale.UpdateDone:
		s.Rejected = r.To
	case p.rollingBack:
		s.Current, s.Previous, s.Rejected = r.To, r.From, r.From
	default:
		s.Current, s.Previous, s.Rejected = r.To, r.From, ""
		p.file.ReadyWithin = p.newReadyWithin
	}
	p.rollout, p.membersNow = nil, r.UndoesMembersFirst()
	p.warn("save the state", p.saveVersions())
}
