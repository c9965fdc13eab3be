package provision

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/unitstore"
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

// takeRequest begins an update or a rollback if one was requested.
func (p *provisioner) takeRequest(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	r, err := unitstore.TakeRequest(ctx, p.grid, p.file.Unit)
	if err != nil {
		return // there is none, or the next step reads it
	}
	if p.rollout != nil {
		// A rollback cancels the running update, and a newer update replaces it.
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
	switch {
	case err != nil:
		u.State, u.Detail = autoscale.UpdateRefused, err.Error()
	case version == u.From:
		u.State, u.Detail = autoscale.UpdateDone, "the program and its arguments have not changed"
	default:
		p.rollout, p.rollingBack = autoscale.NewRollout(r, u.From, version), r.Rollback
		return
	}
	p.status.Update = u
	p.sayf("update %s: %s", u.State, u.Detail)
}

func (p *provisioner) requestedVersion(r autoscale.Request) (string, error) {
	p.newReadyWithin = p.file.ReadyWithin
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
	return p.dir.addVersion(p.base, file.Run)
}

// finishRollout reports the progress of the rollout, and saves its outcome once it has one. After a
// failure the goal is the current version again, which replaces the new processes.
func (p *provisioner) finishRollout() {
	r, s := p.rollout, &p.saved
	if r == nil {
		return
	}
	if p.status.Update != r.Update {
		p.status.Update = r.Update
		p.sayf("update %s → %s %s: %s", r.From, r.To, r.State, r.Detail)
	}
	switch {
	case r.State == autoscale.UpdateRunning:
		return
	case r.State != autoscale.UpdateDone:
		s.Rejected = r.To
	case p.rollingBack:
		s.Current, s.Previous, s.Rejected = r.To, r.From, r.From
	default:
		s.Current, s.Previous, s.Rejected = r.To, r.From, ""
		p.file.ReadyWithin = p.newReadyWithin
	}
	p.rollout = nil
	p.warn("save the state", p.saveVersions())
}
