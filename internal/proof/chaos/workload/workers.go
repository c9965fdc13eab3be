package workload

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/dispatch/httproute"
)

const (
	// workerLife is how long the first worker lives before it is replaced. The others live a little longer each.
	workerLife = 2 * time.Second
	workerRuns = 64
)

// workerCrew runs the handlers of a workload on workers.
type workerCrew struct{ onWorkers atomic.Int64 }

// WorkerRuns returns how often workers have run a handler.
func (w *workerCrew) WorkerRuns() int64 { return w.onWorkers.Load() }

// startWorkers keeps a worker running for each member, on the hosts of the clients so that faults of links reach them.
// The result stops them and waits for that.
func (w *workerCrew) startWorkers(ctx context.Context, p Place) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var workers sync.WaitGroup
	for i := range min(p.Members(), DefaultClients/2) {
		workers.Go(func() {
			for life := workerLife + time.Duration(i)*workerLife/4; ctx.Err() == nil; pause(ctx, life/10) {
				w.runWorker(ctx, p, i, life)
			}
		})
	}
	return func() { cancel(); workers.Wait() }
}

// runWorker runs one worker for a while, unless it cannot connect. Where the place allows it, the worker then dies
// without a word.
func (w *workerCrew) runWorker(ctx context.Context, p Place, number int, life time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, life)
	defer cancel()
	g, err := p.Dial(ctx, number, number)
	if err != nil {
		return
	}
	defer func() { _ = g.Close() }() // it may have been killed
	if w.hostWorker(g) == nil {
		<-ctx.Done()
	}
	if killer, ok := p.(CallerKiller); ok {
		killer.Kill(g)
	}
}

func (w *workerCrew) hostWorker(g *grid.Grid) error {
	methods := dispatch.NewMethods(Unit)
	if err := errors.Join(
		g.Handle(Unit, acrossHandlerName, listHandler{across: true, workers: methods, runs: &w.onWorkers}),
		g.Handle(Unit, limitHandlerName, limitHandler{workers: methods, runs: &w.onWorkers}),
	); err != nil {
		return err
	}
	_, err := engine.Host(g).Dispatcher().Host(dispatch.Spec{
		Unit: Unit, Runs: workerRuns, Methods: methods, Routes: httproute.NewTable(nil, nil), Logger: slog.New(slog.DiscardHandler),
		Views:  func() (time.Duration, error) { return 0, nil },
		Totals: func() dispatch.Totals { return dispatch.Totals{} },
	}, nil)
	return err
}
