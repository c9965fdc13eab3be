package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/internal/admin/unitstore"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

const (
	// claimLease is how long a successor waits at most after a provisioner has died.
	claimLease    = 6 * time.Second
	claimInterval = claimLease / 4 // between extensions

	// maxHistoryGap is the longest time without a provisioner that the plots draw a line across.
	maxHistoryGap = 30 * time.Second
)

// unitClaim is the provisioner's claim on its unit.
type unitClaim struct {
	claim *grid.Claim
	// renewed is when the last successful request was sent. The lease began no earlier, so the
	// holder stops acting before another can take over.
	renewed time.Time
}

func (c unitClaim) held(now time.Time) bool { return c.claim != nil && now.Sub(c.renewed) < claimLease }

// outage is a time without a signal.
type outage struct {
	since time.Time // zero: there is a signal
	cause error
}

// observe renews the claim, and reads the declaration and the signal. It returns only errors that
// retrying cannot mend.
func (p *provisioner) observe(ctx context.Context) error {
	p.signal = nil
	err := p.connect(ctx)
	if access.Refused(err) && !p.everReady {
		return err
	}
	if err == nil {
		p.renewClaim(ctx)
		p.readDeclaration(ctx)
		err = p.readSignal(ctx)
	}
	switch {
	case err == nil:
		p.noSignal = outage{}
	case p.noSignal.since.IsZero():
		p.noSignal = outage{time.Now(), err}
	default:
		p.noSignal.cause = err
	}
	if errors.Is(err, grid.ErrClosed) { // the handle has given up, for example after its login ended
		p.disconnect()
	}
	return nil
}

func (p *provisioner) connect(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	if p.grid == nil {
		switch {
		case p.security.on:
			p.grid, err = grid.DialWith(ctx, p.adminDialer(), p.memberAddrs(peerPort)...)
		case p.managesMembers():
			p.grid, err = p.config.Dial(ctx, p.memberAddrs(peerPort))
		default:
			p.grid, err = p.config.Dial(ctx, p.config.Addrs)
		}
		if err != nil {
			return err
		}
	}
	if !p.applied {
		return p.apply(ctx)
	}
	return nil
}

func (p *provisioner) disconnect() {
	if p.grid != nil {
		_ = p.grid.Close() // a remote handle has nothing to lose
		p.grid, p.claim = nil, unitClaim{}
	}
}

func (p *provisioner) apply(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*requestTime)
	defer cancel()
	if err := unitstore.Apply(ctx, p.grid, p.declaration); err != nil {
		return fmt.Errorf("store the declaration: %w", err)
	}
	p.applied = true
	return nil
}

func (p *provisioner) renewClaim(ctx context.Context) {
	sent := time.Now()
	if p.claim.claim != nil && sent.Sub(p.claim.renewed) < claimInterval {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	if p.claim.claim != nil {
		err := p.claim.claim.Extend(ctx, claimLease)
		if err == nil {
			p.claim.renewed = sent
		}
		if !errors.Is(err, grid.ErrFenced) && !unitstore.Absent(err) {
			return
		}
		p.claim = unitClaim{}
	}
	// The file lock proves that this directory's last provisioner has ended, so its lease need not run out.
	if token, err := grid.ParseToken(p.saved.Claim); err == nil && len(p.processes) > 0 && p.status.At.IsZero() {
		_ = unitstore.Release(ctx, p.grid, p.file.Unit, token) // it may have expired
	}
	claim, err := unitstore.Claim(ctx, p.grid, p.file.Unit, claimLease)
	switch {
	case err == nil:
		p.claim, p.saved.Claim = unitClaim{claim, sent}, claim.Token.String()
		p.warn("save the state", p.dir.save(p.saved))
		p.takeOver(ctx)
	case errors.Is(err, grid.ErrClaimed):
		p.sayOncef("claim", "another provisioner holds the claim on unit %s: waiting until it ends", p.file.Unit)
	case p.everReady:
		p.warn("claim the unit", err)
	}
}

// takeOver continues the decisions and the history of the provisioner that had the claim before.
func (p *provisioner) takeOver(ctx context.Context) {
	if p.said["claim"] != "" {
		p.sayf("took over unit %s", p.file.Unit)
		delete(p.said, "claim")
	}
	stored, err := unitstore.Status(ctx, p.grid, p.file.Unit)
	if err != nil || !stored.At.After(p.status.At) {
		return // there was none, or it was this one
	}
	p.status.Decisions, p.status.Update, p.status.Want, p.scaler = stored.Decisions, stored.Update, stored.Want, nil
	if u := &p.status.Update; u.State == autoscale.UpdateRunning {
		if u.State, u.Detail, u.Waits = autoscale.UpdateRolledBack, "its provisioner ended before the update did", waitsForCheck; u.From == u.To {
			u.State = autoscale.UpdateFailed
		} else {
			p.sayf("rolling back the update to %s: %s", u.To, u.Detail)
			p.saved.Rejected = u.To
			p.warn("save the state", p.dir.save(p.saved))
		}
	}
	p.outcomeAt = time.Now()
	if stored.Stopped { // this run may have begun with another version
		p.status.Update = autoscale.Update{}
	}
	if p.published.history = nil; time.Since(stored.At) < maxHistoryGap {
		p.published.history, _ = unitstore.History(ctx, p.grid, p.file.Unit) // without it the plots begin anew
	}
}

// resign publishes that the provisioner has stopped on purpose, and releases the claim.
func (p *provisioner) resign(ctx context.Context) {
	if p.grid == nil || p.claim.claim == nil {
		return
	}
	if p.renewClaim(ctx); !p.claim.held(time.Now()) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	s := &p.status
	s.Update.Waits = ""
	s.At, s.Stopped, s.Want, s.Processes, s.Alarms = time.Now(), true, 0, []autoscale.Process{}, []autoscale.Alarm{}
	p.warn("publish the status", unitstore.PutStatus(ctx, p.grid, s))
	p.warn("release the claim", unitstore.Release(ctx, p.grid, s.Unit, p.claim.claim.Token))
}

// readDeclaration picks up what unit apply and unit scale have stored. On an error the last one stays.
func (p *provisioner) readDeclaration(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	d, err := unitstore.Declaration(ctx, p.grid, p.file.Unit)
	switch {
	case err == nil:
		p.declaration = d
	case unitstore.Absent(err):
		p.applied = false
	}
	if !errors.Is(err, grid.ErrUnavailable) && ctx.Err() == nil { // the alarm about the signal covers an outage
		p.warn("read the declaration", err)
	}
}

func (p *provisioner) readSignal(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	s, err := unitload.Read(ctx, p.grid, p.file.Unit)
	if err != nil {
		return err
	}
	// A step up is judged by the instances that take calls.
	s.Load.Instances = len(slices.DeleteFunc(slices.Clone(s.Instances), func(in dispatch.Instance) bool { return in.State != dispatch.Ready }))
	p.signal = &s
	return nil
}
