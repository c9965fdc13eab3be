package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
)

const (
	calmInterval = time.Second            // between steps while every process is ready
	busyInterval = 200 * time.Millisecond // between steps otherwise
	requestTime  = 3 * time.Second        // for one request to the grid
)

// Config says what to provision.
type Config struct {
	Path  string    // of the unit's YAML file; relative paths in the file start at its directory
	State string    // the state directory; default .spacegrid/UNIT beside the file
	Out   io.Writer // receives a line for each event
	// Addrs are peer addresses of the grid. They are ignored if the file has members to start.
	Addrs []string
	Dial  func(ctx context.Context, addrs []string) (*grid.Grid, error)
}

// ReadFile reads and parses a unit's file. A mistake in it is a usage error.
func ReadFile(path string) (autoscale.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return autoscale.File{}, cli.Usagef("%w", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, autoscale.MaxFileBytes+1))
	if err != nil {
		return autoscale.File{}, cli.Usagef("%w", err)
	}
	file, err := autoscale.Parse(text)
	if err != nil {
		return file, cli.Usagef("%s: %w", path, err)
	}
	return file, nil
}

// Run provisions a unit until ctx ends. It then stops its workers and its members, in that order,
// and returns when they have ended. While another provisioner has the unit, Run waits.
//
// It returns an error if the file is wrong, the grid refuses the declaration, or the program fails
// before any instance has been ready. Later faults raise alarms instead, and are retried.
func Run(ctx context.Context, c Config) error {
	file, err := ReadFile(c.Path)
	if err != nil {
		return err
	}
	base, err := filepath.Abs(filepath.Dir(c.Path))
	if err != nil {
		return err
	}
	state, err := filepath.Abs(cmp.Or(c.State, filepath.Join(base, ".spacegrid", file.Unit)))
	if err != nil {
		return err
	}
	p := &provisioner{config: c, file: file, base: base, dir: stateDir(state), declaration: file.Declaration}
	p.status.Unit, p.status.PID, p.status.CanRestart = file.Unit, os.Getpid(), true
	p.status.Host, _ = os.Hostname() // it only labels the status

	lock, err := p.dir.create()
	if err != nil {
		return err
	}
	defer lock.Close()
	if locked, err := p.awaitLock(ctx, lock); !locked {
		return err
	}
	// An error up to here leaves the processes of an earlier provisioner running.
	if err := p.prepare(ctx); err != nil || ctx.Err() != nil {
		p.disconnect()
		return err
	}
	defer p.shutDown(context.WithoutCancel(ctx))
	for {
		if err := p.step(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		if !sleep(ctx, p.interval()) {
			return nil
		}
	}
}

// provisioner is the state of the reconcile loop, which is its only owner.
type provisioner struct {
	config Config
	file   autoscale.File
	base   string // the directory of the file, in which the processes run
	dir    stateDir
	saved  savedState

	processes []*process
	everReady bool // an instance has been ready, so the program works and may have users
	workers   autoscale.Backoff
	members   memberSet
	security  gridSecurity

	grid        *grid.Grid // nil until a member has answered
	applied     bool       // the file's declaration has been stored
	claim       unitClaim
	declaration autoscale.Declaration // as last read from the grid
	signal      *unitload.Signal      // of this step; nil: there is none
	noSignal    outage

	scaler         *autoscale.Scaler // nil until the first signal after a takeover
	wantWorkers    int
	rollout        *autoscale.Rollout // nil unless an update is running
	newReadyWithin time.Duration      // File.ReadyWithin for the version of the rollout
	rollingBack    bool               // the rollout is that of unit rollback
	membersNow     bool               // see autoscale.Rollout.UndoesMembersFirst, of the last rollout
	outcomeAt      time.Time          // when the last update got its outcome, or was taken over
	restartRequest string             // the ID of the last request for a restart
	hashed         programHash        // the last one that runsVersion has needed

	status    autoscale.Status
	published publication
	said      map[string]string // the last line on each topic: see sayOncef
}

func (p *provisioner) awaitLock(ctx context.Context, lock *os.File) (bool, error) {
	for {
		if locked, err := tryLock(lock); locked || err != nil {
			return locked, err
		}
		p.sayOncef("lock", "another provisioner uses %s: waiting until it ends", p.dir)
		if !sleep(ctx, busyInterval) {
			return false, nil
		}
	}
}

// prepare adopts what is running, chooses the version, and checks what can fail at once.
func (p *provisioner) prepare(ctx context.Context) (err error) {
	if p.saved, err = p.dir.load(); err != nil {
		return err
	}
	if p.processes, err = adoptProcesses(p.dir, time.Now()); err != nil {
		return err
	}
	if p.everReady = len(p.processes) > 0; p.everReady {
		p.sayf("adopted %s", english.Plural(len(p.processes), "running process", ""))
	}
	if !p.managesMembers() && slices.ContainsFunc(p.processes, func(x *process) bool { return x.Member }) {
		return fmt.Errorf("members that an earlier provisioner started are running, but %s has no key \"members\": add it again", p.config.Path)
	}
	if err := p.chooseVersion(); err != nil {
		return err
	}
	p.sayf("unit %s, version %s, %d to %d instances; logs are in %s", p.file.Unit, p.saved.Current, p.file.Instances.Min, p.file.Instances.Max, p.dir.path("logs"))
	if p.managesMembers() {
		return p.prepareMembers(ctx)
	}
	if p.grid, err = p.config.Dial(ctx, p.config.Addrs); err == nil {
		err = p.apply(ctx)
	}
	switch {
	case ctx.Err() != nil:
		return nil //nolint:nilerr // a signal has stopped it
	case errors.Is(err, grid.ErrUnavailable):
		return fmt.Errorf("%w; with members: {min: 3} in %s, this command starts a grid too", err, p.config.Path)
	}
	return err
}

// step observes the processes and the grid once, and acts on what it finds.
func (p *provisioner) step(ctx context.Context) error {
	if err := p.reap(time.Now()); err != nil {
		return err
	}
	p.finishRollout() // a member that has failed in an update must restart with the old version
	// Members restart without a claim or a signal, because neither exists without them.
	if err := p.restartMembers(ctx, time.Now()); err != nil {
		return err
	}
	if err := p.observe(ctx); err != nil {
		return err
	}
	now := time.Now()
	p.track(now)
	if err := p.enforceDeadlines(ctx, now); err != nil {
		return err
	}
	mayScale := p.claim.held(now) && p.signal != nil && (p.everReady || !p.managesMembers())
	health := memberHealth{unhealthy: "the load is unknown"}
	if !mayScale && p.scaler != nil {
		*p.scaler, _ = autoscale.Decide(p.declaration, *p.scaler, nil, now)
	}
	if p.finishRollout(); mayScale {
		p.takeRequest(ctx)
		p.decide(now)
		p.scaleMembers(ctx, now)
		health = p.checkMembers(ctx)
		p.advanceRollout(health, now)
	}
	if r := p.rollout; r != nil && r.State != autoscale.UpdateRunning {
		p.finishRollout()
	}
	// The requests above may have outlasted the claim.
	err := p.act(ctx, mayScale && p.claim.held(time.Now()), health.unhealthy == "", now)
	p.followUpdate(ctx, mayScale, health, now)
	p.publish(ctx, now)
	return err
}

func (p *provisioner) interval() time.Duration {
	busy := func(x *process) bool { return x.State != autoscale.Ready }
	if p.rollout != nil || p.status.Update.Waits != "" || p.workers.Failures+p.members.backoff.Failures > 0 || slices.ContainsFunc(p.processes, busy) {
		return busyInterval
	}
	return calmInterval
}

// shutDown stops the workers, publishes that, and then stops the members.
func (p *provisioner) shutDown(ctx context.Context) {
	if p.rollout != nil {
		p.rollout.Fail("the provisioner was stopped")
		p.finishRollout()
	}
	if len(p.processes) > 0 {
		p.sayf("stopping %s", english.Plural(len(p.processes), "process", ""))
	}
	p.stopAll(ctx, false)
	p.resign(ctx)
	p.disconnect()
	p.stopAll(ctx, true)
	p.sayf("stopped")
}

// sayf writes a line with the time of day.
func (p *provisioner) sayf(format string, args ...any) {
	fmt.Fprintln(p.config.Out, time.Now().Format(time.TimeOnly), cli.Printable(fmt.Sprintf(format, args...)))
}

// sayOncef is sayf for a condition that lasts: it skips a line that repeats the last one on its topic.
func (p *provisioner) sayOncef(topic, format string, args ...any) {
	if p.said == nil {
		p.said = map[string]string{}
	}
	if line := fmt.Sprintf(format, args...); p.said[topic] != line {
		p.said[topic] = line
		p.sayf("%s", line)
	}
}

// warn reports an error that the loop outlasts.
func (p *provisioner) warn(doing string, err error) {
	if err == nil {
		delete(p.said, doing)
	} else if !errors.Is(err, context.Canceled) {
		p.sayOncef(doing, "warning: cannot %s: %v", doing, err)
	}
}

// sleep waits for d, and reports false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
