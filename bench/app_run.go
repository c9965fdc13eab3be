package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// appGrace bounds how long the last requests of a load may take, with their retries.
	appGrace = 2 * time.Minute
	// appStepTimeout bounds each step of a run other than the load: starting, draining and checking.
	appStepTimeout = 15 * time.Minute
	// drainPoll is the interval at which the queues of jobs and timers are looked at.
	drainPoll = 50 * time.Millisecond

	// Servers are idle once they use less than idleCores for idleWindow. A run begins after idlePatience in any case.
	idleCores    = 0.2
	idleWindow   = 200 * time.Millisecond
	idlePatience = 15 * time.Second
)

// appServers are the processes that serve an application on one side, in front of its database.
type appServers interface {
	// start returns when they serve, with the addresses of the application's routes.
	start(ctx context.Context) (addrs []string, err error)
	// checkRunning fails if one has ended.
	checkRunning() error
	// drain returns when all jobs and timers have run, and the tables have every acknowledged write.
	drain(ctx context.Context) error
	// catchUp returns when the work that follows a write to the tables has ended too.
	catchUp(ctx context.Context) error
	// roles returns the processes with their present roles.
	roles(ctx context.Context) ([]sampledProcess, error)
	close() error
}

// appTrial is the servers and the connections of one run.
type appTrial struct {
	*appCell
	db       *appDatabase
	servers  appServers
	profiles saleProfiler
	addrs    []string
	users    workload.Users
	seeds    *rand.Rand // of the connections
	conns    []*workload.Conn
}

// measure makes one run on new servers.
func (c *appCell) measure(ctx context.Context, turn int) (run AppRun, err error) {
	t := &appTrial{appCell: c}
	defer func() { err = errors.Join(err, t.close()) }()
	if err := t.start(ctx, turn); err != nil {
		return run, err
	}
	if run, err = t.run(ctx); err != nil {
		return run, err
	}
	return run, t.check(ctx)
}

// start fills the tables, starts the servers, and returns once they are idle.
func (t *appTrial) start(ctx context.Context, turn int) (err error) {
	ctx, cancel := context.WithTimeout(ctx, appStepTimeout)
	defer cancel()
	size := workload.Size{Scale: t.cfg.Scale, Existing: t.cfg.Existing, Warehouses: t.cfg.Warehouses}
	if t.db, err = startAppDatabase(ctx, t.appCell, size); err != nil {
		return err
	}
	g := &appGrid{appCell: t.appCell, db: t.db}
	t.servers = g
	if !t.side.isGrid() {
		t.servers = &appPeer{appCell: t.appCell, db: t.db}
	}
	if t.addrs, err = t.servers.start(ctx); err != nil {
		return err
	}
	if t.side.isGrid() {
		t.profiles = saleProfiler{dir: t.cfg.ProfileDir, prefix: fmt.Sprintf("%s.members-%d.run-%d", t.workload.Name, t.members, turn+1), processes: g.processes}
	}
	if err := errors.Join(t.servers.catchUp(ctx), t.awaitIdle(ctx)); err != nil {
		return err
	}
	t.users = t.workload.Users(size)
	t.seeds = rand.New(rand.NewPCG(t.cfg.Load.Seed+uint64(turn), 0))
	return nil
}

// awaitIdle keeps what loading has left to do, such as writing the rows to the members' stores, out of the measurement.
func (t *appTrial) awaitIdle(ctx context.Context) error {
	sampler, err := t.sampler(ctx)
	if err != nil {
		return err
	}
	for deadline := time.Now().Add(idlePatience); time.Now().Before(deadline) && backoff.Pause(ctx, idleWindow); {
		sampler.sample()
		if last := len(sampler.samples) - 1; coresBetween(sampler.samples[last-1], sampler.samples[last]) < idleCores {
			break
		}
	}
	return ctx.Err()
}

// sampler returns a sampler of all processes that has taken one sample, and takes more only when asked.
func (t *appTrial) sampler(ctx context.Context) (*cpuSampler, error) {
	servers, err := t.servers.roles(ctx)
	if err != nil {
		return nil, err
	}
	s := &cpuSampler{processes: slices.Concat(servers, t.db.processes, []sampledProcess{{name: "load", role: roleCaller, pid: os.Getpid()}})}
	s.sample()
	return s, nil
}

// coresBetween returns how many cores the sampled processes kept busy.
func coresBetween(first, last cpuSample) float64 {
	var used time.Duration
	for i := range last.used {
		used += last.used[i] - first.used[i]
	}
	return float64(used) / float64(last.at-first.at)
}

// run warms up and measures. The measurement begins and ends without a backlog, so it has all the work of its requests and
// none of others.
func (t *appTrial) run(ctx context.Context) (run AppRun, err error) {
	if err := t.warmUp(ctx); err != nil {
		return run, fmt.Errorf("warm-up: %w", err)
	}
	if err := t.connect(ctx); err != nil {
		return run, err
	}
	if err := t.profiles.saveAllocations(ctx, "allocs-base"); err != nil {
		return run, err
	}
	sampler, err := t.sampler(ctx)
	if err != nil {
		return run, err
	}
	machine := readCores(nil)
	var profiled errgroup.Group
	profiled.Go(func() error { return t.profiles.saveCPU(ctx, Load{Duration: t.cfg.Load.Duration}) })
	run, err = t.offer(ctx, t.cfg.Load.Duration)
	sampler.sample()
	now := readCores(nil)
	if err := errors.Join(err, profiled.Wait()); err != nil {
		return run, err
	}
	first, last := sampler.samples[0], sampler.samples[1]
	run.OthersCores = max(0, float64(now.busy-machine.busy)/ticksPerSecond/now.at.Sub(machine.at).Seconds()-coresBetween(first, last))
	if run.Processes, err = sampler.costs(first, last, run.Requests); err != nil {
		return run, err
	}
	return run, t.profiles.saveAllocations(ctx, "allocs")
}

func (t *appTrial) warmUp(ctx context.Context) error {
	if t.cfg.Load.Warmup == 0 {
		return nil
	}
	err := t.connect(ctx)
	if err == nil {
		_, err = t.offer(ctx, t.cfg.Load.Warmup)
	}
	return err
}

// connect replaces the connections and their sessions, whose holds may have ended during a drain. Only the first
// connections of a run check request ids, which takes requests that are not counted.
func (t *appTrial) connect(ctx context.Context) error {
	first := t.conns == nil
	t.disconnect()
	t.conns = nil
	for i := range t.cfg.Load.Clients {
		seed := t.seeds.Uint64()
		conn, err := workload.Dial(ctx, t.addrs[i%len(t.addrs)], t.users.Session(seed), seed)
		if err != nil {
			return err
		}
		conn.CheckID, t.conns = first, append(t.conns, conn)
	}
	return nil
}

// offer sends requests for some time, and then waits for the work that they have left behind.
func (t *appTrial) offer(ctx context.Context, d time.Duration) (run AppRun, err error) {
	l, began := t.cfg.Load, time.Now()
	l.Warmup, l.Duration = -1, d
	result, err := Run(ctx, Workload{Keys: 1}, l, func(_ context.Context, i int) (Client, error) { return appClient{t.conns[i]}, nil })
	if err := errors.Join(err, t.servers.checkRunning()); err != nil {
		return run, err
	}
	if result.Unanswered > 0 {
		return run, fmt.Errorf("bench: %d requests had no final response %v after the load had ended", result.Unanswered, appGrace)
	}
	answered := time.Now()
	ctx, cancel := context.WithTimeout(ctx, appStepTimeout)
	defer cancel()
	if err := t.servers.drain(ctx); err != nil {
		return run, fmt.Errorf("bench: drain: %w", err)
	}
	run = AppRun{Seconds: max(d, time.Since(began)).Seconds(), DrainSeconds: time.Since(answered).Seconds(), Latency: result.Latency}
	for _, c := range t.conns {
		run.Requests, run.Refused, run.Retries = run.Requests+c.Answered, run.Refused+c.Refused, run.Retries+c.Retries
	}
	run.PerSecond = float64(run.Requests) / run.Seconds
	return run, t.servers.catchUp(ctx)
}

// appClient makes a connection a Client. The trial closes it.
type appClient struct{ conn *workload.Conn }

func (c appClient) Do(ctx context.Context, _ []Op) (Outcome, error) { return Outcome{}, c.conn.Do(ctx) }
func (appClient) Close() error                                      { return nil }

// awaitEmpty polls until no queue has work.
func awaitEmpty(ctx context.Context, queues []string, hasWork func(queue string) (bool, error)) error {
	for len(queues) > 0 {
		waiting, err := hasWork(queues[0])
		if err == nil && !waiting {
			queues = queues[1:]
		} else if err != nil || !backoff.Pause(ctx, drainPoll) {
			return fmt.Errorf("wait until %s is empty: %w", queues[0], cmp.Or(err, ctx.Err()))
		}
	}
	return nil
}

func (t *appTrial) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, appStepTimeout)
	defer cancel()
	if _, err := t.db.conn.Exec(ctx, "ANALYZE; SET work_mem = '256MB'; SET jit = off"); err != nil {
		return err
	}
	return workload.Check(ctx, t.db.conn, t.users.Conditions())
}

func (t *appTrial) disconnect() {
	for _, c := range t.conns {
		_ = c.Close() // it has nothing to say about what was measured
	}
}

func (t *appTrial) close() (err error) {
	t.disconnect()
	if t.servers != nil {
		err = t.servers.close()
	}
	return errors.Join(err, t.db.close())
}
