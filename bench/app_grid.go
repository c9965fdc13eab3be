package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

// appGrid is the members and the workers of an application, with their default settings.
type appGrid struct {
	*appCell
	db        *appDatabase
	unit      string // also the name of its sink and its reader
	processes []*saleProcess
	started   []*appMember
	client    *grid.Grid
}

// appMember is a member, which keeps its addresses and its data if it is started again.
type appMember struct {
	Member
	routes  string // the address of the application's routes
	process *saleProcess
}

func (g *appGrid) start(ctx context.Context) ([]string, error) {
	g.unit = g.workload.Unit().Name()
	plans, err := planMembers(ctx, g.members)
	if err != nil {
		return nil, err
	}
	processes := g.members + g.workers
	free, err := ports.Free(ctx, processes+g.workers)
	if err != nil {
		return nil, err
	}
	routes, workersHTTP := free[:processes], free[processes:]
	var peers []string
	for i, plan := range plans {
		peers = append(peers, plan.Listen)
		g.started = append(g.started, &appMember{Member: plan, routes: routes[i]})
		if err := g.startMember(g.started[i]); err != nil {
			return nil, err
		}
	}
	for _, p := range g.processes {
		if err := p.await(ctx, func(ctx context.Context) error { return p.get(ctx, "/readyz", io.Discard) }); err != nil {
			return nil, err
		}
	}
	if g.client, err = grid.Dial(ctx, peers...); err != nil {
		return nil, err
	}
	for i, p := range g.processes {
		if err := p.awaitRoutes(ctx, routes[i]); err != nil {
			return nil, err
		}
	}
	// A worker attaches to the member with the fewest. Workers that start together would choose at random.
	for i, addr := range workersHTTP {
		if err := g.startWorker(ctx, fmt.Sprintf("worker-%d", i+1), addr, routes[g.members+i], peers); err != nil {
			return nil, err
		}
	}
	return g.entries(routes), nil
}

// startMember starts the process of a member, and does not wait for it.
func (g *appGrid) startMember(m *appMember) (err error) {
	m.process, err = g.launch(m.Name, roleMember, m.HTTP, func(dir string) []string {
		orDefault(&m.Dir, filepath.Join(dir, "data"))
		flags := ServeArgs(m.Member)[1:]
		flags = append(flags, "--app", m.routes, "--database", "env:DATABASE_URL", fmt.Sprint("--partitions=", g.cfg.Partitions))
		if g.cfg.Groups != "" {
			flags = append(flags, "--groups", g.cfg.Groups)
		}
		return flags
	})
	return err
}

func (g *appGrid) startWorker(ctx context.Context, name, httpAddr, routes string, members []string) error {
	p, err := g.launch(name, roleWorker, httpAddr, func(string) []string { return append(workerArgs(name, httpAddr, members), "--app", routes) })
	if err != nil {
		return err
	}
	if err := p.awaitListed(ctx, g.client, g.unit); err != nil {
		return err
	}
	return p.awaitRoutes(ctx, routes)
}

// awaitRoutes waits until the process serves the application's routes at addr.
func (p *saleProcess) awaitRoutes(ctx context.Context, addr string) error {
	routes := &saleProcess{process: p.process, http: addr}
	return p.await(ctx, func(ctx context.Context) error { return routes.get(ctx, "/readyz", io.Discard) })
}

func (g *appGrid) launch(name, role, httpAddr string, flags func(dir string) []string) (*saleProcess, error) {
	env := append(serverEnv(g.cfg.Procs), "DATABASE_URL="+g.db.dsn)
	started, err := startProcessWith(name, g.cfg.Program, env, func(dir string) []string {
		return append([]string{"bench", "app-unit", g.workload.Name}, flags(dir)...)
	})
	if err != nil {
		return nil, err
	}
	p := &saleProcess{process: started, role: role, http: httpAddr}
	g.processes = append(g.processes, p)
	return p, nil
}

func (g *appGrid) checkRunning() error { return checkRunning(g.processes...) }

func (g *appGrid) drain(ctx context.Context) error {
	err := awaitEmpty(ctx, g.workload.GridQueues, func(name string) (bool, error) {
		queue, err := jobs.Open(ctx, g.client, name)
		if err != nil {
			return false, err
		}
		listing, err := queue.List(ctx, jobs.Selection{})
		if err != nil {
			return false, err
		}
		return listing.Counts[jobs.Ready]+listing.Counts[jobs.Running]+listing.Counts[jobs.Waiting] > 0, nil
	})
	if err != nil {
		return err
	}
	return g.client.FlushSink(ctx, g.unit)
}

// catchUp waits until the reader has followed what the sink has written.
func (g *appGrid) catchUp(ctx context.Context) error { return g.client.WaitReader(ctx, g.unit) }

// roles tells the members that lead a group with partitions from the others.
func (g *appGrid) roles(ctx context.Context) (all []sampledProcess, err error) {
	type group struct {
		Serving    bool `json:"serving"`
		Partitions int  `json:"partitions"`
	}
	for _, p := range g.processes {
		role := p.role
		if role == roleMember {
			var status struct {
				Groups []group `json:"groups"`
			}
			text, err := g.client.Inspect(ctx, grid.MemberID(p.Name()), "status")
			if err == nil {
				err = json.Unmarshal(text, &status)
			}
			if err != nil {
				return nil, fmt.Errorf("bench: read the status of %s: %w", p.Name(), err)
			}
			if slices.ContainsFunc(status.Groups, func(g group) bool { return g.Serving && g.Partitions > 0 }) {
				role = roleLeader
			}
		}
		all = append(all, sampledProcess{name: p.Name(), role: role, pid: p.pid()})
	}
	return all, nil
}

func (g *appGrid) close() (err error) {
	if g.client != nil {
		err = g.client.Close()
	}
	for _, p := range slices.Backward(g.processes) {
		err = errors.Join(err, p.discard())
	}
	return err
}
