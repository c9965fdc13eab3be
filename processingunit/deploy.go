package processingunit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// Deploy opens the unit's spaces, registers its handlers on the embedded member and starts its
// workers. It blocks until the grid can serve requests or ctx ends. Calls that arrive during Deploy
// wait; for earlier ones, see grid.Config.Units. The workers run until the unit is drained or the
// grid is closed.
func (u *Unit) Deploy(ctx context.Context, g *grid.Grid) error {
	return u.deploy(ctx, g, true)
}

// DeployWorkers is Deploy for a process that holds no data: g may come from grid.Dial. The process then
// attaches to a member in the background, and gets calls of the unit's services and routes from it. It
// runs methods only with Config.MethodsOnWorkers.
func (u *Unit) DeployWorkers(ctx context.Context, g *grid.Grid) error { return u.deploy(ctx, g, false) }

func (u *Unit) deploy(ctx context.Context, g *grid.Grid, handles bool) error {
	engine.Host(g).Expect(u.name, true)
	defer engine.Host(g).Expect(u.name, false)
	u.mu.Lock()
	again := u.mu.deploying
	u.mu.deploying = true
	u.mu.Unlock()
	if again {
		return fmt.Errorf("processingunit: unit %q is deployed already", u.name)
	}
	err := u.setUp(ctx, g, !handles)
	if err == nil {
		engine.Host(g).Deployments.Step(u.name, "it runs its OnReady hooks")
		err = u.runReadyHooks(ctx, g)
	}
	var unhealthy error
	if err == nil {
		unhealthy = u.checkReady(ctx)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if err == nil && handles {
		err = u.register(g)
	} else if err == nil && g.Node() == nil {
		err = u.offerMethods(g)
	}
	if err == nil {
		if u.mu.hosted, err = u.host(g, handles, unhealthy); err != nil && handles {
			u.unregister(g)
		}
	}
	if err != nil {
		u.mu.g, u.mu.deploying = nil, false
		u.closeViews()
		u.tables.presence.Leave(ctx)
		engine.Host(g).Deployments.Step(u.name, "its deployment has failed")
		return err
	}
	u.mu.g, u.mu.state, u.mu.handles, u.mu.crew = g, Ready, handles, startWorkerPool(u, g, handles)
	engine.Host(g).Deployments.End(u.name)
	return nil
}

// setUp creates what the unit needs in the grid. Every step is idempotent, so any process may
// repeat it.
func (u *Unit) setUp(ctx context.Context, g *grid.Grid, worker bool) error {
	engine.Host(g).Deployments.Step(u.name, "it waits for the grid")
	if err := engine.Router(g).Ready(ctx); err != nil {
		return err
	}
	for _, step := range append(u.tableSetups(worker), u.setups...) {
		engine.Host(g).Deployments.Step(u.name, "it opens its spaces")
		err := step(ctx, g)
		for isTransient(err) && sleep(ctx, retryPause) {
			err = step(ctx, g)
		}
		if err != nil {
			return fmt.Errorf("processingunit: unit %q: %w", u.name, err)
		}
	}
	return nil
}

// isTransient reports whether an error means that the grid is temporarily unavailable.
func isTransient(err error) bool {
	return !errors.Is(err, grid.ErrClosed) && (errors.Is(err, grid.ErrUnavailable) || errors.Is(err, grid.ErrIndeterminate))
}

// register registers all handlers, or none.
func (u *Unit) register(g *grid.Grid) error {
	var done []string
	for name, h := range u.handlers {
		if err := g.Handle(u.name, name, h); err != nil {
			for _, name := range done {
				g.Unhandle(u.name, name)
			}
			return err
		}
		done = append(done, name)
	}
	return nil
}

// offerMethods registers the handlers that a worker may run for its member.
func (u *Unit) offerMethods(g *grid.Grid) error {
	for name, h := range u.handlers {
		if b, ok := h.(hosting.Bounded); !ok || b.Bounds().Workers == nil {
			continue
		}
		if err := g.Handle(u.name, name, h); err != nil {
			return err
		}
	}
	return nil
}

func (u *Unit) unregister(g *grid.Grid) {
	for name := range u.handlers {
		g.Unhandle(u.name, name)
	}
}

// Drain stops the unit's workers, services and routes, unregisters its handlers and waits for
// the requests in progress. If all handlers have a timeout, it waits no longer than that. Jobs that
// do not finish within Config.Grace are released. A new unit of the same name can then be deployed.
//
// The member keeps leading its partitions. Requests for their keys fail with grid.ErrUnknownHandler
// until a unit of that name is deployed on it again or another member becomes leader, even if all
// other members have the unit. To shut a member down, call grid.Grid.Close instead, while the unit
// is still deployed: it transfers leadership, and callers move on to the new leaders.
func (u *Unit) Drain() {
	u.mu.Lock()
	crew, hosted := u.mu.crew, u.mu.hosted
	u.mu.Unlock()
	if crew != nil {
		crew.stop(context.Background()) // stop it first: its jobs may call the handlers
	}
	if hosted != nil {
		hosted.Stop() // so may its services
	}
	u.mu.Lock()
	if u.mu.handles {
		u.unregister(u.mu.g)
	}
	u.mu.state, u.mu.handles = Draining, false
	var abandoned <-chan time.Time
	if !u.mu.untimed {
		abandoned = time.After(cmp.Or(u.config.Timeout, defaultTimeout))
	}
	u.mu.Unlock()
	done := make(chan struct{})
	go func() {
		defer close(done)
		u.mu.running.Wait()
	}()
	select {
	case <-done:
	case <-abandoned:
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.closeViews()
	u.tables.presence.Leave(context.Background())
}

// closeViews closes the views that the unit has opened. The caller holds u.mu.
func (u *Unit) closeViews() {
	for _, v := range u.mu.views {
		_ = v.Close() // only the last user of an eventual space can get an error, which is logged
	}
	for _, stop := range u.tables.localViews {
		stop()
	}
	u.mu.views, u.tables.localViews = nil, nil
}
