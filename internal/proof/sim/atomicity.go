package sim

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
)

const (
	// atomicityRate is how many requests a second the clients begin at most, together.
	atomicityRate = 200
	// warmTime is how long they work before the first fault. Requests meet each other's locks
	// most often while everything serves.
	warmTime = 3 * time.Second
	// minLinkDelay is the least Options.Slow. Over instant links a lock is held for no time.
	minLinkDelay = 3 * time.Millisecond
	// Of each shapePeriod seeds, one has a single member and one has moving partitions.
	shapePeriod = 5
)

// DeriveAtomicity returns the options of a seed for [RunAtomicity].
func DeriveAtomicity(seed uint64) Options {
	o := Derive(seed)
	o.Atomicity, o.Liveness, o.Slow = true, false, max(o.Slow, minLinkDelay)
	switch seed % shapePeriod {
	case 0:
		o.Moving, o.ColdStart = true, false
	case 2:
		o.Alone, o.Disk, o.Members, o.Copies = true, true, 1, 1
	}
	return o
}

// DerivePhantoms is DeriveAtomicity for [workload.Phantoms]. With even seeds, the partitions of a cluster move.
func DerivePhantoms(seed uint64) Options {
	o := DeriveAtomicity(seed)
	if o.Phantoms = true; seed%2 == 0 && !o.Alone {
		o.Moving, o.ColdStart = true, false
	}
	return o
}

// RunAtomicity runs [workload.Atomicity] or [workload.Phantoms] under the faults of a seed, and fails the test unless
// its history passes. It has to be called by the goroutine of a test.
func RunAtomicity(t *testing.T, o Options) {
	t.Helper()
	t.Logf("seed %d: %s", o.Seed, o)
	began := time.Now()
	var load workload.Calling = &workload.Atomicity{}
	if o.Phantoms {
		load = &workload.Phantoms{}
	}
	var h *workload.History
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, o)
		defer w.end()
		w.form()
		h = workload.NewHistory(nil)
		w.runWorkload(load, h)
	})
	v := load.Judge(h)
	t.Logf("seed %d: %v of the machine's time; %d requests done, %d refused, %d unknown; %d runs on workers", o.Seed,
		time.Since(began).Round(time.Millisecond), v.OK, v.Failed, v.Indeterminate, load.WorkerRuns())
	if v.Word() != workload.Passed {
		t.Errorf("seed %d: the verdict is %s:\n%s", o.Seed, v.Word(), strings.Join(v.Complaints, "\n"))
	}
}

// runWorkload takes a workload of the fault harness through a run, from its preparation to its final reads.
func (w *world) runWorkload(load workload.Workload, h *workload.History) {
	p := &workloadPlace{w: w}
	if err := load.Prepare(w.t.Context(), p); err != nil {
		w.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	w.heal() // gives the links their delays
	running.Go(func() {
		if err := load.Run(ctx, p, h, workload.Options{Seed: w.o.Seed, Rate: atomicityRate}); err != nil {
			w.t.Error(err)
		}
	})
	time.Sleep(warmTime)
	switch {
	case w.o.Alone:
		w.crashAlone()
	case w.o.Moving:
		w.injectFaultsWhileMoving()
	default:
		w.injectFaults()
	}
	cancel()
	running.Wait()
	w.ready()
	if w.o.ColdStart {
		w.settled()
		w.coldStart()
	}
	if err := load.Finish(w.t.Context(), p, h); err != nil {
		w.t.Fatal(err)
	}
	w.settled()
}

// crashAlone cuts the power of a single member again and again, while its disk is behind.
func (w *world) crashAlone() {
	m := w.members[0]
	for start := time.Now(); time.Since(start) < w.o.Length; {
		m.life.syncs.slow.Store(true)
		time.Sleep(time.Duration(w.rng.Int64N(int64(2 * warmTime))))
		m.life.syncs.slow.Store(false)
		w.restart(m)
		w.ready()
	}
}

// injectFaultsWhileMoving does not wait for the moves that the cluster then plans by itself: a
// partition that has just moved may rest for minutes, and the final reads do not depend on them.
func (w *world) injectFaultsWhileMoving() {
	stop := w.moveOn()
	defer stop()
	w.injectFaults()
}

// workloadPlace is the simulated cluster as a workload.Place. The workload's clients share the
// client hosts, so that faults of links reach them.
type workloadPlace struct {
	w       *world
	handles sync.Map // *grid.Grid to its *mortalDialer
}

// Members implements workload.Place.
func (p *workloadPlace) Members() int { return len(p.w.members) }

// Dial implements workload.Place.
func (p *workloadPlace) Dial(ctx context.Context, client, member int) (*grid.Grid, error) {
	d := &mortalDialer{next: p.w.net.Dialer(clientHost(client % clients))}
	g, err := grid.DialWith(ctx, d.dial, p.w.addrs(max(member, 0))...)
	if err == nil {
		p.handles.Store(g, d)
	}
	return g, err
}

// Kill implements workload.CallerKiller.
func (p *workloadPlace) Kill(g *grid.Grid) {
	d, _ := p.handles.Load(g)
	d.(*mortalDialer).kill()
}

// mortalDialer holds the connections of one handle, so that they can all end at once.
type mortalDialer struct {
	next wire.Dialer

	mu    sync.Mutex
	dead  bool
	conns []net.Conn
}

func (d *mortalDialer) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := d.next(ctx, addr)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.dead {
		conn.Close()
		return nil, net.ErrClosed
	}
	d.conns = append(d.conns, conn)
	return conn, nil
}

func (d *mortalDialer) kill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dead = true
	for _, conn := range d.conns {
		conn.Close()
	}
}

// Door implements workload.Place.
func (p *workloadPlace) Door(kind string, member int) string {
	if kind != workload.DoorRESP {
		return ""
	}
	return redisAddr(p.w.members[member])
}

// Conn implements workload.Place.
func (p *workloadPlace) Conn(ctx context.Context, client int, addr string) (net.Conn, error) {
	return p.w.net.Dialer(clientHost(client%clients))(ctx, addr)
}

func redisAddr(m *member) string { return m.name + ":7379" }

// redisPort is the Redis server of a member's process.
type redisPort struct {
	server  *resp.Server
	serving sync.WaitGroup
}

// serveWorkload gives a member that has just started the workload's handlers and a Redis port.
func (w *world) serveWorkload(m *member, g *grid.Grid) *redisPort {
	if err := workload.Host(g); err != nil {
		w.t.Fatal(err)
	}
	l, err := w.net.Listen(redisAddr(m))
	if err != nil {
		w.t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	p := &redisPort{server: resp.New(resp.Config{Handler: resp.NewCommands(resp.CommandsConfig{Grid: g, Logger: log}), Logger: log})}
	p.serving.Go(func() { _ = p.server.Serve(l) }) // fails when the member crashes
	return p
}

// close stops the server and waits for it. It does nothing on a nil port.
func (p *redisPort) close() error {
	if p == nil {
		return nil
	}
	defer p.serving.Wait()
	return p.server.Close()
}
