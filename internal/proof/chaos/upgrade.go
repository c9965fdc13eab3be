package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
)

// Defaults of an upgrade, of which every workload has its share.
const (
	DefaultUpgradeUnder   = 2 * time.Second // load after each change of a member
	DefaultUpgradeClients = 4               // of each workload
	DefaultUpgradeRate    = 160.0           // operations a second, of all workloads together
)

// patience is for how long a client of an upgrade repeats a request before it counts as
// failed: as long as the commands of the program do.
const patience = 30 * time.Second

// UpgradeConfig describes upgrades of clusters under load, member by member.
type UpgradeConfig struct {
	// Run is the model: Folder, Binary, Members, Clients, Rate, MinRate, Seed and Logger
	// count; Rate is shared by the workloads. Under is how long the load lasts after each
	// change, by default DefaultUpgradeUnder.
	Run Config
	// From is the released program that the members begin with. They change to Binary.
	From string
	// Workloads are what clients do, side by side.
	Workloads []workload.Workload
	// Orders is how many orders of changes are drawn from as many seeds, each on a cluster
	// of its own. 0 is one order that is not drawn: all members forward, back and forward
	// again.
	Orders int
	// Told gets a line for each thing that happens.
	Told func(format string, args ...any)
}

// Upgrade has clusters go from one program to another and back, member by member, while
// clients of both work, and judges what the clients have seen. It fails only if ctx ended.
func Upgrade(ctx context.Context, cfg UpgradeConfig) (*UpgradeResult, error) {
	setDefault(&cfg.Run.Under, DefaultUpgradeUnder)
	setDefault(&cfg.Run.Clients, DefaultUpgradeClients)
	setDefault(&cfg.Run.Rate, DefaultUpgradeRate)
	cfg.Run = cfg.Run.withDefaults()
	began := time.Now()
	all := &UpgradeResult{Outcome: Passed, DigestsEqual: true, ControlLed: map[string]int{}}
	for i := range max(1, cfg.Orders) {
		one := cfg
		one.Run.Seed += uint64(i)
		one.Run.Folder = filepath.Join(cfg.Run.Folder, fmt.Sprintf("order-%d", one.Run.Seed))
		r, err := upgradeOnce(ctx, one)
		for try := 0; err == nil && r.Outcome == Invalid && try < retries; try++ {
			one.Run.Folder += "-again"
			r, err = upgradeOnce(ctx, one)
		}
		if err != nil {
			return nil, err
		}
		all.add(r)
	}
	all.Seconds = tenths(time.Since(began).Seconds())
	return all, nil
}

// upgrade is one cluster on its way.
type upgrade struct {
	UpgradeConfig
	began  time.Time
	order  []phase
	lab    *lab.Lab
	is     []build // of each member
	looks  int     // at the cluster
	format int     // of the released build's databases
	read   bool    // the final reads are in the histories
	users  *users
	// abreast says that the released build has the level of this one: there is nothing to finish.
	abreast bool
	result  *UpgradeResult

	history []*workload.History
	files   []io.Closer // of the histories
}

func upgradeOnce(ctx context.Context, cfg UpgradeConfig) (*UpgradeResult, error) {
	u := &upgrade{
		UpgradeConfig: cfg, began: time.Now(), is: make([]build, cfg.Run.Members),
		result: &UpgradeResult{Orders: 1, DigestsEqual: true, ControlLed: map[string]int{}},
	}
	u.Workloads = slices.Clone(cfg.Workloads)
	u.order = wholeOrder(orderRand(cfg.Run.Seed), cfg.Run.Members)
	if cfg.Orders > 0 {
		u.order = drawOrder(orderRand(cfg.Run.Seed), cfg.Run.Members)
	}
	for i, w := range cfg.Workloads {
		var err error
		if u.Workloads[i], err = again(w); err != nil {
			return nil, err
		}
	}
	err := u.do(ctx)
	if ctx.Err() != nil {
		return nil, errors.Join(ctx.Err(), err)
	}
	u.conclude(err)
	return u.result, nil
}

// conclude judges what the clients have recorded, and says what the upgrade shows.
func (u *upgrade) conclude(err error) {
	r := u.result
	for _, w := range u.Workloads {
		if !u.read {
			break // what nobody read at the end would look lost
		}
		v, jerr := judgeFile(w, u.path(w))
		if jerr != nil {
			err = errors.Join(err, &invalidError{jerr})
			continue
		}
		r.judged(w.Name(), v)
	}
	if u.lab != nil {
		r.SetAside = aside(u.folders())
	}
	r.end(err, u.Run.MinRate)
	for _, c := range r.Complaints {
		u.sayf("violation: %s", c)
	}
	if r.Outcome == Passed && !u.Run.Keep {
		if err := os.RemoveAll(u.Run.Folder); err != nil {
			u.sayf("%v", err)
		}
		return
	}
	u.sayf("%s: %s (%s)", r.Outcome, r.Reason, u.Run.Folder)
}

func (u *upgrade) path(w workload.Workload) string {
	return filepath.Join(u.Run.Folder, w.Name()+".jsonl")
}

func (u *upgrade) sayf(format string, args ...any) {
	if u.Told != nil {
		u.Told("%6.1f s  %s", time.Since(u.began).Seconds(), fmt.Sprintf(format, args...))
	}
}

func (u *upgrade) program(b build) string {
	if b == released {
		return u.From
	}
	return u.Run.Binary
}

// do carries the upgrade out, from a fresh cluster of the released build to a look into
// the stores of one that has ended.
func (u *upgrade) do(ctx context.Context) (err error) {
	model := u.Run
	model.Binary, model.Flags = u.From, []string{"--partitions", strconv.Itoa(upgradePartitions)}
	u.lab, err = openLab(ctx, &model, noDisks)
	if err != nil {
		return &invalidError{fmt.Errorf("make a cluster of the released build: %w", err)}
	}
	defer func() { err = errors.Join(err, u.lab.End()) }()
	defer func() {
		for _, f := range u.files {
			err = errors.Join(err, f.Close())
		}
	}()
	for _, w := range u.Workloads {
		h, file, err := workload.CreateHistory(u.path(w))
		if err != nil {
			return &invalidError{err}
		}
		u.history, u.files = append(u.history, h), append(u.files, file)
		if err := w.Prepare(ctx, u.lab); err != nil {
			return &brokenError{fmt.Errorf("prepare %s with clients of this build: %w", w.Name(), err)}
		}
	}
	u.format = newestFormat(u.folders())
	u.users = newUsers(u.lab, u.Run.Folder, u.From, u.Run.Binary)
	if err := u.users.begin(ctx); err != nil {
		return err
	}
	u.abreast = u.knowNewestLevel(ctx)
	u.sayf("%d members of the released build are ready", u.lab.Members())
	if err := u.underLoad(ctx); err != nil {
		return err
	}
	return u.finish(ctx)
}

// upgradePartitions are few, because all of them are compared after each change.
const upgradePartitions = 16

// noDisks has all members share a file system: nothing is done to their disks.
const noDisks = -1

// underLoad has members change while clients of both builds work.
func (u *upgrade) underLoad(ctx context.Context) error {
	loading, stop := context.WithCancel(ctx)
	defer stop()
	began, stalls := time.Now(), watchStalls()
	place := &countingPlace{Lab: u.lab}
	var clients sync.WaitGroup
	errs := make(chan error, len(u.Workloads))
	share := float64(len(u.Workloads))
	for i, w := range u.Workloads {
		clients.Go(func() {
			errs <- w.Run(loading, place, u.history[i], workload.Options{
				Seed: u.Run.Seed, Clients: u.Run.Clients, Rate: u.Run.Rate / share, Patience: patience,
			})
		})
	}
	var names []string
	for _, w := range u.Workloads {
		switch w.(type) {
		case *workload.Watch, *workload.Lease: // two at once take what the other has written for their own
		default:
			names = append(names, w.Name())
		}
	}
	clients.Go(func() { u.users.work(loading, names) })
	err := u.phases(ctx)
	if err == nil {
		err = u.finishUpgrade(ctx)
	}
	stop()
	clients.Wait()
	close(errs)
	for e := range errs {
		err = errors.Join(err, wrapInvalid("the clients", e))
	}
	u.result.load, u.result.Stall = time.Since(began), tenths(stalls.end().Seconds())
	for i, w := range u.Workloads {
		u.result.requested(w, u.history[i].Ops())
	}
	u.result.RequestsFailed += int(place.lost.Load())
	if n := place.lost.Load(); n > 0 {
		u.result.complainf("%d times a client could not connect to any member: %v", n, place.err.Load())
	}
	u.users.report(u.result)
	return err
}

// countingPlace is the lab as clients see it. It counts those who cannot connect: they
// record nothing.
type countingPlace struct {
	*lab.Lab
	lost atomic.Int64
	err  atomic.Value // the last reason
}

// Dial implements workload.Place.
func (p *countingPlace) Dial(ctx context.Context, client, member int) (*grid.Grid, error) {
	passing := brief(ctx)
	g, err := p.Lab.Dial(ctx, client, member)
	if err != nil && (ctx.Err() == nil || !passing && !errors.Is(ctx.Err(), context.Canceled)) {
		p.lost.Add(1)
		p.err.Store(err.Error())
	}
	return g, err
}

// brief reports whether a client wants to connect for less than its patience, as one does that
// watches for a moment only: when that is over nothing has failed.
func brief(ctx context.Context) bool {
	end, ok := ctx.Deadline()
	return ok && time.Until(end) < patience-time.Second
}
