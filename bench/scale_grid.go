package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	saleunit "github.com/spacegrid/spacegrid/internal/proof/sale"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	launcher "github.com/spacegrid/spacegrid/internal/sys/process"
)

const (
	// saleStartTimeout bounds how long all members and workers may take until they serve.
	saleStartTimeout = 2 * time.Minute
	// stockBatch is how many stock entries are written at once.
	stockBatch = 8192
)

// saleSetup is one configuration of one build.
type saleSetup struct {
	cfg              *ScaleConfig
	target, program  string
	members, workers int
	hashes           int
}

func (s saleSetup) name() string { return fmt.Sprintf("members-%d-workers-%d", s.members, s.workers) }

func (s saleSetup) cell() *scaleCell {
	return &scaleCell{name: s.name(), target: s.target, members: s.members, workers: s.workers, load: s.cfg.Load, measure: s.measure}
}

// measure makes one run on a new grid.
func (s saleSetup) measure(ctx context.Context, l Load, turn int) (run *scaleRun, err error) {
	g := &saleGrid{saleSetup: s}
	defer func() { err = errors.Join(err, g.close()) }()
	if err := g.start(ctx); err != nil {
		return nil, err
	}
	if err := g.writeStock(ctx); err != nil {
		return nil, err
	}
	if s.cfg.Sink {
		if err := g.startSink(ctx); err != nil {
			return nil, fmt.Errorf("bench: start the sink: %w", err)
		}
	}
	profiles := saleProfiler{dir: s.cfg.ProfileDir, prefix: fmt.Sprintf("%s.%s.run-%d", s.target, s.name(), turn+1), processes: g.processes}
	if err := profiles.saveAllocations(ctx, "allocs-base"); err != nil {
		return nil, err
	}
	unthrottle, err := g.throttle(ctx)
	if err != nil {
		return nil, err
	}
	var sampled errgroup.Group
	sampled.Go(func() error { return profiles.saveCPU(ctx, l.withDefaults()) })
	run, err = g.sell(ctx, l)
	if err := errors.Join(err, sampled.Wait(), unthrottle(), checkRunning(g.processes...)); err != nil {
		return nil, err
	}
	if err := profiles.saveAllocations(ctx, "allocs"); err != nil {
		return nil, err
	}
	unknown := run.result.Failed + run.result.Unanswered
	return run, settle(ctx, unknown > 0, func() error { return g.verify(ctx, unknown) })
}

// saleGrid is the members, the workers and the client of one run.
type saleGrid struct {
	saleSetup
	processes []*saleProcess
	client    *grid.Grid
	stock     *grid.Space[saleunit.Stock]
	orders    *grid.Space[saleunit.Order]
	counts    saleCounts
	sink      *saleSink // nil without ScaleConfig.Sink
}

// saleProcess is a member or a worker.
type saleProcess struct {
	*process
	role, http string
	handled    atomic.Int64 // the acknowledged sales whose handler it ran
}

// start returns when all members serve, and all workers are attached to them.
func (g *saleGrid) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, saleStartTimeout)
	defer cancel()
	plans, err := planMembers(ctx, g.members)
	if err != nil {
		return err
	}
	var addrs []string
	for _, plan := range plans {
		addrs = append(addrs, plan.Listen)
		_, err := g.launch(plan.Name, roleMember, plan.HTTP, func(dir string) []string {
			plan.Dir, plan.Groups = filepath.Join(dir, "data"), g.cfg.Groups
			if g.cfg.Delay > 0 { // only then, since the program of an older release lacks the flag
				return append([]string{"--delay=" + g.cfg.Delay.String()}, ServeArgs(plan)[1:]...)
			}
			return ServeArgs(plan)[1:]
		})
		if err != nil {
			return err
		}
	}
	for _, p := range g.processes {
		if err := p.await(ctx, func(ctx context.Context) error { return p.get(ctx, "/readyz", io.Discard) }); err != nil {
			return err
		}
	}
	if g.client, err = grid.Dial(ctx, addrs...); err != nil {
		return err
	}
	for _, p := range g.processes {
		if err := p.awaitListed(ctx, g.client, saleunit.Name); err != nil {
			return err
		}
	}
	// A worker attaches to the member with the fewest. Workers that start together would choose at random.
	for i := range g.workers {
		if err := g.startWorker(ctx, fmt.Sprintf("worker-%d", i+1), addrs); err != nil {
			return err
		}
	}
	return nil
}

func (g *saleGrid) startSink(ctx context.Context) error {
	server, err := startPostgres(ctx, 1, 0, 0)
	if err != nil {
		return err
	}
	g.sink = &saleSink{server: server, client: g.client}
	return g.sink.add(ctx, filepath.Join(g.processes[0].dir, "dsn"))
}

func (g *saleGrid) startWorker(ctx context.Context, name string, members []string) error {
	free, err := ports.Free(ctx, 1)
	if err != nil {
		return err
	}
	p, err := g.launch(name, roleWorker, free[0], func(string) []string { return workerArgs(name, free[0], members) })
	if err != nil {
		return err
	}
	return p.awaitListed(ctx, g.client, saleunit.Name)
}

func workerArgs(name, httpAddr string, members []string) []string {
	return []string{"--worker", "--name", name, "--addr", strings.Join(members, ","), "--http", httpAddr, "--log-level", "warn"}
}

// launch starts a process with the unit.
func (g *saleGrid) launch(name, role, httpAddr string, flags func(dir string) []string) (*saleProcess, error) {
	started, err := startProcessWith(name, g.program, serverEnv(g.cfg.Procs), func(dir string) []string { return append([]string{"bench", saleunit.Name}, flags(dir)...) })
	if err != nil {
		return nil, err
	}
	p := &saleProcess{process: started, role: role, http: httpAddr}
	g.processes = append(g.processes, p)
	return p, nil
}

// serverEnv returns the environment of a server, which has none of this process's variables that would change its settings.
func serverEnv(procs int) []string {
	env := slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "SPACEGRID_") })
	return append(env, "GOMAXPROCS="+strconv.Itoa(procs))
}

// awaitListed waits until the grid lists the process as a ready instance of a unit.
func (p *saleProcess) awaitListed(ctx context.Context, client *grid.Grid, unit string) error {
	return p.await(ctx, func(ctx context.Context) error {
		signal, err := unitload.Read(ctx, client, unit)
		if err == nil && !slices.ContainsFunc(signal.Instances, func(in dispatch.Instance) bool { return in.PID == p.pid() && in.State == dispatch.Ready }) {
			err = errors.New("the grid does not list it as a ready instance")
		}
		return err
	})
}

func (g *saleGrid) writeStock(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, preloadTimeout+time.Duration(g.cfg.Items)*preloadPace)
	defer cancel()
	if g.stock, err = grid.OpenSpace[saleunit.Stock](ctx, g.client, saleunit.StockSpace); err != nil {
		return err
	}
	if g.orders, err = grid.OpenSpace[saleunit.Order](ctx, g.client, saleunit.OrdersSpace); err != nil {
		return err
	}
	for first := 0; first < g.cfg.Items; {
		end := min(first+stockBatch, g.cfg.Items)
		// Many members on few cores refuse requests while they are overloaded.
		switch err := g.insertItems(ctx, first, end); {
		case err == nil:
			first = end
		case !errors.Is(err, grid.ErrUnavailable) && !errors.Is(err, grid.ErrIndeterminate), !backoff.Pause(ctx, time.Second):
			return fmt.Errorf("bench: write the stock: %w", err)
		}
	}
	return nil
}

// insertItems writes those items of a range that are absent, so it may be repeated. One batch costs the members
// far less than single writes, above all with several raft groups.
func (g *saleGrid) insertItems(ctx context.Context, first, end int) error {
	b, id := g.client.NewBatch(), g.stock.Definition().ID
	for item := int64(first); item < int64(end); item++ {
		key, keyErr := grid.Key(item)
		fields, err := gocodec.Marshal(saleunit.Stock{Item: item, Remaining: initialStock})
		if err := errors.Join(keyErr, err); err != nil {
			return err
		}
		b.Do(space.Op{Code: space.OpWrite, Mode: space.ModeInsert, Space: id, Key: key, Kind: space.KindFields, Value: fields})
	}
	if err := g.client.Run(ctx, b); err != nil {
		return err
	}
	for i := range b.Len() {
		if _, err := b.Result(i); err != nil && !errors.Is(err, grid.ErrExists) {
			return err
		}
	}
	return nil
}

// throttle gives the members and workers their quota, if any, until stop is called. The throttle is a process of
// its own, because a goroutine of the busy caller would resume them late.
func (g *saleGrid) throttle(ctx context.Context) (stop func() error, err error) {
	if g.cfg.Quota == 0 {
		return func() error { return nil }, nil
	}
	command := []string{g.cfg.Program, "bench", "throttle", fmt.Sprint("--quota=", g.cfg.Quota)}
	for _, p := range g.processes {
		command = append(command, fmt.Sprint("--pid=", p.pid()))
	}
	throttle, err := launcher.Start("the throttle", filepath.Join(g.processes[0].dir, "throttle.log"), nil, command...)
	if err != nil {
		return nil, err
	}
	select {
	case <-throttle.Lines(): // it has begun, or it has failed and Stop says why
		return throttle.Stop, nil
	case <-ctx.Done():
		return nil, errors.Join(context.Cause(ctx), throttle.Stop())
	}
}

// sell offers the load, and measures the processor times.
func (g *saleGrid) sell(ctx context.Context, l Load) (*scaleRun, error) {
	var sampled []sampledProcess
	var pids []int
	for _, p := range g.processes {
		sampled, pids = append(sampled, sampledProcess{name: p.Name(), role: p.role, pid: p.pid()}), append(pids, p.pid())
	}
	sampled = append(sampled, sampledProcess{name: roleCaller, role: roleCaller, pid: os.Getpid()})
	before, sampler := readCores(pids), startSampler(sampled, g.counts.sold.Load)
	from := sinceEpoch() + l.withDefaults().Warmup
	result, err := Run(ctx, Workload{Keys: 1}, l, func(_ context.Context, caller int) (Client, error) {
		return &buyer{
			till: till{sell: g.sellOne}, shape: saleShape{catalog: g.cfg.Items, cart: 1}, counts: &g.counts,
			name: strconv.Itoa(caller) + "-", rand: rand.New(rand.NewPCG(l.Seed, uint64(caller))),
		}, nil
	})
	sampler.stop()
	if err != nil {
		return nil, err
	}
	run := &scaleRun{result: result, others: readCores(pids).others(before)}
	// Run counts only the measured interval, but no failure may go unreported.
	run.result.Failed = g.counts.failed.Load()
	if text := g.counts.failure.Load(); text != nil {
		run.result.Failure = *text
	}
	first, last := sampler.enclosing(from, from+l.withDefaults().Duration)
	if run.processes, err = sampler.costs(first, last, last.sold-first.sold); err != nil {
		return nil, fmt.Errorf("%w; %d failed: %s", err, run.result.Failed, run.result.Failure)
	}
	for i, p := range g.processes {
		run.processes[i].Handled = float64(p.handled.Load()) / float64(g.counts.sold.Load())
	}
	return run, nil
}

func (g *saleGrid) sellOne(ctx context.Context, items []int, order string) error {
	if g.cfg.DrawIDs {
		order = ""
	}
	pid, err := saleunit.Sell.Call(ctx, g.client, saleunit.Request{Item: int64(items[0]), Order: order, Hashes: g.hashes})
	if err != nil {
		return err
	}
	for _, p := range g.processes {
		if p.pid() == pid {
			p.handled.Add(1)
		}
	}
	return nil
}

// checkRunning fails if a process has ended, because the run was then one of another configuration.
func checkRunning(processes ...*saleProcess) error {
	for _, p := range processes {
		if !p.Running() {
			return fmt.Errorf("bench: %s ended during the run; its last words: %s", p.Name(), p.Tail())
		}
	}
	return nil
}

// verify checks the stock against the orders, and the orders against the acknowledged sales.
func (g *saleGrid) verify(ctx context.Context, unknown int64) error {
	ctx, cancel := context.WithTimeout(ctx, preloadTimeout+time.Duration(int64(g.cfg.Items)+g.counts.sold.Load())*preloadPace)
	defer cancel()
	a := newSalesAudit(g.cfg.Items)
	for s, err := range g.stock.Query(ctx, nil) {
		if err == nil {
			err = a.setStock(s.Item, s.Remaining)
		}
		if err != nil {
			return fmt.Errorf("bench: read the stock: %w", err)
		}
	}
	for o, err := range g.orders.Query(ctx, nil) {
		if err == nil {
			err = a.addOrder(strconv.FormatInt(o.Item, 10))
		}
		if err != nil {
			return fmt.Errorf("bench: read the orders: %w", err)
		}
	}
	if err := a.check(g.counts.sold.Load(), unknown); err != nil || g.sink == nil {
		return err
	}
	return g.sink.verify(context.WithoutCancel(ctx), g.counts.sold.Load(), unknown)
}

func (g *saleGrid) close() (err error) {
	if g.client != nil {
		err = g.client.Close()
	}
	for _, p := range slices.Backward(g.processes) {
		err = errors.Join(err, p.discard())
	}
	if g.sink != nil {
		err = errors.Join(err, g.sink.server.close())
	}
	return err
}

// get copies a resource of the process's HTTP port to body.
func (p *saleProcess) get(ctx context.Context, path string, body io.Writer) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.http+path, http.NoBody)
	if err != nil {
		return err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s with %s", p.Name(), path, response.Status)
	}
	_, err = io.Copy(body, response.Body)
	return err
}
