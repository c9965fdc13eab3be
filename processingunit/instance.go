package processingunit

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/dispatch/httproute"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

const (
	// checkEvery is the pause between two runs of the checks of ReadyIf, and the timeout of one.
	checkEvery = time.Second
	// defaultMaxStale is the default of grid.ViewOptions.MaxStale.
	defaultMaxStale = 5 * time.Second
)

// instanceParts are the parts of a unit that its process's dispatcher runs or reports.
type instanceParts struct {
	services  []service
	routes    []route
	rooms     []*Room
	patterns  http.ServeMux // only finds conflicts
	jobSpaces []string

	onReady, checks []func(context.Context) error
	onStop          []func(context.Context)
}

// openView is a view of the unit, with the age beyond which it is stale; negative for never.
type openView struct {
	agingView
	name     string
	maxStale time.Duration
}

type agingView interface {
	Age() time.Duration
	Close() error
}

// OnReady adds a function that Deploy calls once the unit's spaces are open and its views loaded, before
// any of its handlers or jobs runs in this process. [Unit.Grid] is set by then. An error fails Deploy, and
// ends member.Main. ctx is that of Deploy.
func (u *Unit) OnReady(hook func(ctx context.Context) error) {
	u.addHook(func() { u.instance.onReady = append(u.instance.onReady, hook) })
}

// OnStop adds a function that is called when a deployed unit stops: after its jobs, services and routes
// have drained, and while the grid and the unit's views are still open. The grid waits for it. Hooks run in
// reverse order, and their ctx ends after Config.Grace. On a member, methods may still run.
func (u *Unit) OnStop(hook func(ctx context.Context)) {
	u.addHook(func() { u.instance.onStop = append(u.instance.onStop, hook) })
}

// ReadyIf adds a readiness check of the application's own, such as a ping of its database. It runs once a
// second, and fails if it takes longer than that. While it fails, /readyz of this process fails too, and calls
// go to other instances. Jobs and methods continue.
func (u *Unit) ReadyIf(check func(ctx context.Context) error) {
	u.addHook(func() { u.instance.checks = append(u.instance.checks, check) })
}

func (u *Unit) addHook(add func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.deploying {
		panic(fmt.Sprintf("processingunit: a hook of unit %q is added too late", u.name))
	}
	add()
}

func (u *Unit) runReadyHooks(ctx context.Context, g *grid.Grid) error {
	u.mu.Lock()
	u.mu.g = g
	u.mu.Unlock()
	for _, hook := range u.instance.onReady {
		if err := hook(ctx); err != nil {
			return fmt.Errorf("processingunit: unit %q: OnReady: %w", u.name, err)
		}
	}
	return nil
}

// checkReady returns the error of the first readiness check that fails. A check that hangs counts as failed,
// and is not run again until it has returned.
func (u *Unit) checkReady(ctx context.Context) error {
	if len(u.instance.checks) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkEvery)
	defer cancel()
	if u.checking.CompareAndSwap(false, true) {
		result := make(chan error, 1)
		go func() {
			var err error
			for _, check := range u.instance.checks {
				err = cmp.Or(err, check(ctx))
			}
			u.checking.Store(false)
			result <- err
		}()
		select {
		case err := <-result:
			return err
		case <-ctx.Done():
		}
	}
	return fmt.Errorf("a readiness check has not returned within %v", checkEvery)
}

// host hands the unit to the dispatcher of g, and starts its readiness checks. The caller holds u.mu.
func (u *Unit) host(g *grid.Grid, handles bool, unhealthy error) (*dispatch.Hosted, error) {
	host, c, parts, views := engine.Host(g), &u.config, &u.instance, slices.Clone(u.mu.views)
	spec := dispatch.Spec{
		Unit: u.name, Version: c.Version, Runs: cmp.Or(c.Runs, defaultRuns), Waiting: cmp.Or(c.Waiting, defaultWaiting),
		Timeout: cmp.Or(c.Timeout, defaultTimeout), Grace: c.Grace, JobSpaces: parts.jobSpaces,
		Streams:   cmp.Or(c.Streams, defaultStreams),
		Methods:   u.methods,
		Services:  map[string]dispatch.Service{},
		Views:     func() (time.Duration, error) { return u.oldestView(views) },
		Totals:    func() dispatch.Totals { return host.Totals(u.name) },
		Functions: func() []dispatch.Function { return host.Functions(u.name) },
		Logger:    cmp.Or(c.Logger, host.Logger(), slog.New(slog.DiscardHandler)),
	}
	spec.Handlers, spec.Keys = u.describe(handles)
	for _, s := range parts.services {
		task := host.Task(u.name, hosting.Service, s.name, c.Logger)
		spec.Services[s.name] = dispatch.Service{
			Idempotent: s.idempotent, Serve: func(ctx context.Context, request []byte) dispatch.Reply {
				return s.serve(ctx, host, u.name, task, request)
			},
		}
	}
	routes := map[string]http.Handler{}
	for _, rt := range parts.routes {
		task := host.Task(u.name, hosting.Route, rt.pattern, c.Logger)
		routes[rt.pattern] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { rt.serve(task, w, r) })
	}
	spec.Routes = httproute.NewTable(routes, withOriginGates(parts.routes, guard(g, parts, routes))).WithErrorWriters(errorWriters(parts.routes))
	if len(parts.checks)+len(parts.onStop) == 0 {
		return host.Dispatcher().Host(spec, nil)
	}

	ctx, stopChecks := context.WithCancel(context.Background())
	var checking sync.WaitGroup
	spec.Stopped = func() {
		stopChecks()
		checking.Wait()
		ctx, cancel := context.WithTimeout(context.Background(), c.Grace)
		defer cancel()
		for _, hook := range slices.Backward(parts.onStop) {
			hook(ctx)
		}
	}
	hosted, err := host.Dispatcher().Host(spec, unhealthy)
	if err != nil || len(parts.checks) == 0 {
		stopChecks()
		return hosted, err
	}
	checking.Go(func() { u.keepChecking(ctx, hosted, spec.Logger, unhealthy) })
	return hosted, nil
}

// keepChecking runs the readiness checks until ctx ends, and logs when their result changes.
func (u *Unit) keepChecking(ctx context.Context, hosted *dispatch.Hosted, log *slog.Logger, err error) {
	for failing := false; ctx.Err() == nil; {
		if hosted.SetHealth(err); err != nil && !failing {
			log.Warn("a readiness check fails, so calls go to other instances", "unit", u.name, "error", err)
		} else if err == nil && failing {
			log.Info("the readiness checks pass again", "unit", u.name)
		}
		if failing = err != nil; sleep(ctx, checkEvery) {
			err = u.checkReady(ctx)
		}
	}
}

func (u *Unit) oldestView(views []openView) (oldest time.Duration, stale error) {
	for _, v := range views {
		age := v.Age()
		if oldest = max(oldest, age); v.maxStale > 0 && age > v.maxStale {
			stale = fmt.Errorf("the view of space %q is older than %v", v.name, v.maxStale)
		}
	}
	return oldest, cmp.Or(u.endedViews.first(), stale)
}
