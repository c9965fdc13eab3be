package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	serviceCallers = 64
	// workerPoll is the pause between two calls that wait for a worker's first answer.
	workerPoll = 2 * time.Millisecond
	// itemsBatch is the number of entries that are written at once for a sum.
	itemsBatch = 4000
)

type itemAsk struct {
	ID string `grid:"id,key"`
}

type itemAnswer struct {
	Data   []byte `grid:"data"`
	Worker int    `grid:"worker"` // 0 on a member
}

type amount struct {
	ID    int `grid:"id,key"`
	Cents int `grid:"cents"`
}

var (
	readByService = processingunit.Service[itemAsk, itemAnswer]{Unit: "bench", Name: "service", Idempotent: true}
	readByMethod  = processingunit.Method[itemAsk, itemAnswer]{Unit: "bench", Name: "method"}
	sumByScatter  = processingunit.Scatter[struct{}, int]{Unit: "bench", Name: "sum"}
)

// servicesUnit returns the unit that [Services] measures. Workers are numbered from 1.
func servicesUnit(worker int) *processingunit.Unit {
	u := processingunit.New("bench")
	items := processingunit.View[viewItem](u, space.Replicated.String(), grid.ViewOptions{})
	amounts := processingunit.Space[amount](u, "amounts")
	readByService.Handle(u, func(ctx context.Context, ask itemAsk) (itemAnswer, error) {
		item, err := items.Read(ctx, ask.ID)
		return itemAnswer{item.Data, worker}, err
	})
	readByMethod.Handle(u, func(_ context.Context, tx *grid.Tx, ask itemAsk) (itemAnswer, error) {
		item, err := items.Space().In(tx).Read(ask.ID)
		return itemAnswer{Data: item.Data}, err
	})
	u.HTTP(itemPattern, itemRoute(items.Read))
	sumByScatter.Handle(u, func(_ context.Context, tx *grid.Tx, _ struct{}) (sum int, err error) {
		all, err := amounts.In(tx).Query(nil)
		for _, a := range all {
			sum += a.Cents
		}
		return sum, err
	}, func(a, b int) int { return a + b })
	return u
}

const itemPattern = "GET /items/{id}"

func itemRoute(read func(context.Context, any) (viewItem, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		item, err := read(r.Context(), r.PathValue("id"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = w.Write(item.Data) // the caller notices
	}
}

var serviceRows = []struct {
	name    string
	measure func(*serviceBench, context.Context) error
}{
	{"service", (*serviceBench).service},
	{"route", (*serviceBench).route},
	{"scatter", (*serviceBench).scatter},
	{"start", (*serviceBench).start},
}

// Services measures a service beside a method, a unit's route beside bare net/http, a scatter beside
// Aggregate, and the start of a worker. cfg.Parts selects among "service", "route", "scatter" and "start";
// the default is all. Three members in memory, the workers and the callers run in this process, and talk
// over loopback. Workload, Load, Runs and Progress apply as in [Compare]. On an error the report has what
// was measured before.
func Services(ctx context.Context, cfg CompareConfig) (Report, error) {
	report := newReport("services", cfg.Load.withDefaults().Seed)
	var names []string
	for _, row := range serviceRows {
		names = append(names, row.name)
	}
	for _, name := range cfg.Parts {
		if !slices.Contains(names, name) {
			return report, fmt.Errorf("bench: no row is called %q (give some of %s)", name, strings.Join(names, ", "))
		}
	}
	if err := errors.Join(cfg.Workload.withDefaults().validate(), cfg.Load.withDefaults().validate()); err != nil {
		return report, err
	}
	report.notef("services: the members, the workers and the callers are in the measuring process")
	for _, row := range serviceRows {
		if len(cfg.Parts) > 0 && !slices.Contains(cfg.Parts, row.name) {
			continue
		}
		c := cfg.withDefaults()
		if c.Start.Program = ""; row.name == "scatter" {
			orDefault(&c.Workload.Keys, 1_000_000)
		}
		c.Load.Clients = serviceCallers
		err := c.withMembers(ctx, c.Members, func(m *members, g *grid.Grid) error {
			b := &serviceBench{viewBench: viewBench{plan: c.plan(m), members: m, remote: g, w: c.Workload.withDefaults(), l: c.Load, report: &report}}
			_, err := createItems(ctx, g, space.Replicated)
			for _, member := range m.grids {
				err = cmp.Or(err, servicesUnit(0).Deploy(ctx, member))
			}
			if err == nil && row.name != "scatter" {
				err = writeAll(ctx, b.w, dialItems(g, space.Replicated))
			}
			if err != nil {
				return err
			}
			return row.measure(b, ctx)
		})
		if err != nil {
			return report, fmt.Errorf("bench: services, %s: %w", row.name, err)
		}
	}
	return report, nil
}

// serviceBench is the setting of one row.
type serviceBench struct {
	viewBench
	workers int // that have been started
}

// withWorker starts a worker as member.Main does, and calls fn after the worker's first answer.
func (b *serviceBench) withWorker(ctx context.Context, fn func(app string) error) error {
	app, err := ports.Free(ctx, 1)
	if err != nil {
		return err
	}
	b.workers++
	number := b.workers
	c := (&serve.Program{Process: serve.Process{Out: io.Discard}, Units: []*processingunit.Unit{servicesUnit(number)}}).Command()
	c.SetArgs([]string{"--worker", "--addr", b.members.plans[0].Listen, "--app", app[0], "--log-level", "error"})
	running, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- c.ExecuteContext(running)
	}()
	waiting, cancel := context.WithTimeout(running, formTimeout)
	defer cancel()
	key := make([]byte, b.w.KeySize)
	putKey(key, 0)
	for answer := (itemAnswer{}); answer.Worker != number && waiting.Err() == nil; time.Sleep(workerPoll) {
		answer, err = readByService.Call(waiting, b.remote, itemAsk{string(key)})
	}
	if waiting.Err() != nil {
		err = errors.Join(errors.New("the worker has not answered"), err)
	} else {
		err = fn(app[0])
	}
	stop()
	return errors.Join(err, <-ended)
}

// keyReader is a Client that reads one key at a time.
type keyReader func(ctx context.Context, key string) error

// Do reads the keys, and ends the run at an error.
func (read keyReader) Do(ctx context.Context, ops []Op) (Outcome, error) {
	for i := range ops {
		if err := read(ctx, string(ops[i].Key)); err != nil {
			return Outcome{}, err
		}
	}
	return Outcome{}, nil
}

func (keyReader) Close() error { return nil }

func (b *serviceBench) reads(name, target string, read keyReader) side {
	w := b.w
	w.Reads = 1
	return b.side(name, target, func(ctx context.Context) (Result, error) {
		return Run(ctx, w, b.l, func(context.Context, int) (Client, error) { return read, nil })
	})
}

// compare measures two sides in turns, and reports the ratio of the first to the second.
func (b *serviceBench) compare(ctx context.Context, atLeast float64, ours, baseline side) error {
	w := b.w
	w.Reads = 1
	cells, err := b.plan.inTurns(ctx, w, b.l, ours, baseline)
	if err == nil {
		b.report.compare(cells, atLeast)
	}
	return err
}

// service measures reads by a remote client: through a member on a worker, and by a method. Each member
// gets a worker, because one without would run its calls itself.
func (b *serviceBench) service(ctx context.Context) error {
	return b.withWorker(ctx, func(string) error {
		if b.workers < len(b.members.grids) {
			return b.service(ctx)
		}
		var onMembers atomic.Int64
		err := b.compare(ctx, 1,
			b.reads("read-one", "service", func(ctx context.Context, key string) error {
				answer, err := readByService.Call(ctx, b.remote, itemAsk{key})
				if err == nil && answer.Worker == 0 {
					onMembers.Add(1)
				}
				return err
			}),
			b.reads("read-one", "method", func(ctx context.Context, key string) error {
				_, err := readByMethod.Call(ctx, b.remote, itemAsk{key})
				return err
			}))
		if n := onMembers.Load(); n > 0 {
			b.report.notef("services: %s calls of the service ran on a member instead of a worker", grouped(float64(n)))
		}
		return err
	})
}

// route measures one handler at a worker's --app over a view, and in a bare server over a Go map.
func (b *serviceBench) route(ctx context.Context) error {
	var items lockedMap
	if err := writeAll(ctx, b.w, items.dial); err != nil {
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle(itemPattern, itemRoute(items.read))
	bare := &http.Server{Handler: mux} //nolint:gosec // the baseline has no timers
	go bare.Serve(listener)            //nolint:errcheck // the callers notice
	defer bare.Close()                 //nolint:errcheck // all answers have been read
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: serviceCallers}}
	get := func(addr string) keyReader {
		return func(ctx context.Context, key string) error {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/items/"+key, http.NoBody)
			if err != nil {
				return err
			}
			response, err := client.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if _, err = io.Copy(io.Discard, response.Body); err == nil && response.StatusCode != http.StatusOK {
				err = errors.New(response.Status)
			}
			return err
		}
	}
	return b.withWorker(ctx, func(app string) error {
		defer client.CloseIdleConnections()
		return b.compare(ctx, 0.8, b.reads("http-read", "route", get(app)), b.reads("http-read", "net/http", get(listener.Addr().String())))
	})
}

// scatter measures the entries that one caller sums in a second.
func (b *serviceBench) scatter(ctx context.Context) error {
	amounts, err := grid.OpenSpace[amount](ctx, b.remote, "amounts")
	if err != nil {
		return err
	}
	b.plan.sayf("write %s entries", grouped(float64(b.w.Keys)))
	want, batch, def := 0, b.remote.NewBatch(), amounts.Definition()
	for first := 0; first < b.w.Keys; first += itemsBatch {
		batch.Reset()
		for id := first; id < min(first+itemsBatch, b.w.Keys); id++ {
			value, err := grid.Marshal(amount{id, id % 1000})
			if err != nil {
				return err
			}
			want += id % 1000
			batch.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: fmt.Append(nil, id), Value: value, Kind: space.KindFields})
		}
		if err := b.remote.Run(ctx, batch); err != nil { // the sums show whether all were written
			return err
		}
	}
	b.l.Clients = 1
	sums := func(target string, sum func(context.Context) (int, error)) side {
		return b.side("entries-summed", target, func(ctx context.Context) (r Result, err error) {
			for begun := time.Now(); r.Seconds < b.l.withDefaults().Duration.Seconds(); r.Seconds = time.Since(begun).Seconds() {
				if got, err := sum(ctx); err != nil || got != want {
					return r, cmp.Or(err, fmt.Errorf("the sum is %d instead of %d", got, want))
				}
				r.Ops += int64(b.w.Keys)
			}
			r.PerSecond = float64(r.Ops) / r.Seconds
			return r, nil
		})
	}
	return b.compare(ctx, 0.3,
		sums("scatter", func(ctx context.Context) (int, error) { return sumByScatter.Call(ctx, b.remote, struct{}{}) }),
		sums("Aggregate", func(ctx context.Context) (int, error) {
			result, err := amounts.Aggregate(ctx, nil, grid.Sum("cents"))
			if err != nil {
				return 0, err
			}
			sum, _ := result.Rows[0].Values[0].(int64)
			return int(sum), nil
		}))
}

// start measures the time from the start of a worker to its first answer.
func (b *serviceBench) start(ctx context.Context) error {
	cells, err := b.plan.inTurns(ctx, b.w, Load{Clients: 1}, b.side("first-answer", "worker", func(ctx context.Context) (r Result, err error) {
		begun := time.Now()
		err = b.withWorker(ctx, func(string) error {
			r.Ops, r.Seconds = int64(b.w.Keys), time.Since(begun).Seconds()
			r.PerSecond = float64(r.Ops) / r.Seconds
			return nil
		})
		return r, err
	}))
	if err == nil {
		cells[0].Load.Warmup, cells[0].Load.Duration = 0, 0 // it takes as long as it takes
		b.report.Cells = append(b.report.Cells, cells...)
		b.report.limit("worker-first-answer", cells[0].Result.Seconds, 1, "s")
	}
	return err
}
