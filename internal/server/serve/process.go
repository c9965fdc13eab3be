package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/room"
	"github.com/spacegrid/spacegrid/internal/admin/unitstore"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/network/tcp"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/status/recovery"
	"github.com/spacegrid/spacegrid/internal/sys/pace"
	"github.com/spacegrid/spacegrid/internal/sys/version"
)

// closeTimeout bounds the graceful part of shutdown: transferring leaderships and draining the
// ports.
const closeTimeout = 10 * time.Second

// revisionVariable names the environment variable in which a provisioner says which build it has started.
const revisionVariable = "SPACEGRID_UNIT_VERSION"

// Process is a member or a worker, with its client ports.
type Process struct {
	Flags
	// Settings holds the sources of the flags, if the command has registered it.
	Settings Settings
	// Login is the worker's login for a secured grid.
	Login Credentials
	// Out receives the log and the messages for the operator.
	Out io.Writer
	// Opened is called after the grid opens and before its ports are served. Ready is called when
	// the grid can serve requests. Either may be nil.
	Opened, Ready func(context.Context, *grid.Grid) error

	program string // see dispatch.Instance.Program
	// memory is the limit in bytes, or 0 for none. It is set once memoryLimited is.
	memory        int64
	memoryLimited bool
}

// RunMember runs a member until ctx ends. If its disk fails it ends the process.
func (p *Process) RunMember(ctx context.Context) (err error) {
	if err := cmp.Or(p.complete(p.completeAddresses), p.backups.check(p.Config.Dir), p.checkSite()); err != nil {
		return err
	}
	if err := p.followUntilPrimary(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	ctx, restoreFailed := p.backups.untilRestoreFails(ctx)
	defer func() { err = cmp.Or(restoreFailed(), err) }()
	err = p.run(ctx, func(log *slog.Logger) (*grid.Grid, error) {
		pace.MonitorCPU()
		c := p.Config
		c.MaxMemory = p.applyMemoryLimit(ctx, log)
		c.Logger, c.Sinks, c.OnFatal, c.Early, c.Version = log, sinkkinds.All(c.Cluster), p.fatal, true, version.Program
		c.Readers = sinkkinds.Readers()
		c.Backups = new(p.hostBackups(log))
		var err error
		if c.Zone, err = p.zone(ctx, serviceAccountDir, log); err != nil {
			return nil, err
		}
		open := grid.Open
		if c.Security != nil {
			if p.security.Token != "" && !cert.Present(p.security.Certs) {
				notifySystemd(systemdReady, log) // opening waits for the member that issued the token
			}
			open = p.openSecured
		}
		g, err := open(ctx, c)
		if err == nil {
			g.Node().Monitor().Admission.SetQuotas(p.quotas)
		}
		return g, err
	})
	if p.site.released && ctx.Err() == nil {
		return p.restartAsStandby(err)
	}
	return p.standBy(ctx, p.restartForRecovery(ctx, err))
}

// applyMemoryLimit is limitMemory, but acts only once. A standby needs it before its grid opens.
func (p *Process) applyMemoryLimit(ctx context.Context, log *slog.Logger) int64 {
	if !p.memoryLimited {
		p.memory, p.memoryLimited = p.limitMemory(ctx, log), true
	}
	return p.memory
}

// fatal exits the process after a disk failure, or when the cluster has committed something that
// this version does not understand. Nothing more may be acknowledged, so there is no graceful
// shutdown. A member that only needs a greater incarnation restarts in place.
func (p *Process) fatal(err error) {
	p.notef("error: %v", err)
	switch {
	case errors.Is(err, recovery.ErrIncarnation):
		p.notef("restarting")
		p.notef("error: %v", restart())
	case errors.Is(err, cluster.ErrTooNew), errors.Is(err, access.ErrSecuredGrid): // these errors include their own remedy
	default:
		p.notef("  free or replace the disk and start the member again: acknowledged writes are on the other members")
	}
	os.Exit(1) //nolint:revive // see above
}

// RunWorker runs a process without data until ctx ends. It waits for a member at one of addrs, and
// serves HTTP if it has an HTTP address.
func (p *Process) RunWorker(ctx context.Context, addrs []string) error {
	dial, logsIn, err := p.Login.Dialer()
	if err != nil {
		return err
	}
	err = p.complete(func() error {
		if p.Config.HTTP == "" || p.Config.HTTP == "-" {
			p.Config.HTTP = ""
			return nil
		}
		return CheckExposure(p.Config.HTTP, p.insecure || logsIn, "log in to a secured grid, and the port has only probes and metrics")
	})
	if err != nil {
		return err
	}
	return p.run(ctx, func(log *slog.Logger) (*grid.Grid, error) {
		notifySystemd(systemdReady, log)
		log.Info("waiting for a member", "addr", addrs)
		g, err := grid.DialWith(ctx, dial, addrs...)
		switch {
		case err == nil:
			engine.Host(g).SetLogger(log)
		case ctx.Err() != nil:
			err = ctx.Err()
		}
		return g, err
	})
}

func (p *Process) run(ctx context.Context, open func(*slog.Logger) (*grid.Grid, error)) (err error) {
	start := time.Now()
	OutliveReaders()
	log, err := p.newLogger(p.Out)
	if err != nil {
		return err
	}
	ports, err := listenPorts(p.Config.RESP, p.Config.HTTP)
	if err != nil {
		return err
	}
	log = overview.Record(log)
	p.Settings.logSources(log)
	defer notifyStopping(ctx, log)()
	logFileLimit(log)
	defer p.startTraces(ctx, log)()
	ports.secure(p.security.portTLS)
	ports.answerProbes(log)
	g, err := open(log)
	if err != nil {
		if ctx.Err() != nil && errors.Is(err, context.Canceled) {
			err = nil // stopped while it was opening
		}
		return errors.Join(err, ports.closeListeners())
	}
	var stopping sync.WaitGroup
	defer func() {
		stopping.Wait()
		err = errors.Join(err, g.Close())
	}()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	engine.Host(g).Dispatcher().Identify(dispatch.Identity{Name: p.Config.Name, Revision: os.Getenv(revisionVariable), Program: p.program, Stop: stop})
	ctx, dismissed := p.untilDismissed(ctx, g)
	defer func() { err = errors.Join(err, dismissed()) }()
	ctx, stopWatching := p.untilReleased(ctx, g, log)
	defer stopWatching()
	defer p.monitor(ctx, g)()
	defer p.keepTables(ctx, g, log)()
	if p.Opened != nil {
		if err := p.Opened(ctx, g); err != nil {
			return errors.Join(err, ports.closeListeners())
		}
	}
	startApply := p.prepareApply(g, log)
	if err := ports.serve(g, &p.Flags, log); err != nil {
		return errors.Join(err, ports.closeListeners())
	}
	defer func() {
		closing, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		ports.close(closing)
	}()
	p.introduce(g)
	notifySystemd(systemdReady, log)
	if err = awaitPrimary(ctx, g); err == nil && p.Ready != nil {
		err = p.callReady(ctx, g, log)
	}
	if err == nil {
		defer startApply(ctx)()
		err = ports.serveApp(g, p.app, log)
	}
	switch {
	case err == nil:
		p.notef("ready in %d ms", time.Since(start).Milliseconds())
	case ctx.Err() == nil:
		return err
	case g.Partitions() == 0:
		return nil // stopped while waiting for the others
	default: // /readyz may have said yes already, so it stops as one that is ready does
	}
	select {
	case <-ctx.Done():
		p.notef("stopping")
		stopping.Go(func() { engine.Host(g).Stop(context.WithoutCancel(ctx)) }) // jobs stop while the ports drain
		handedOver := p.departure.handOverVotes(g, log)
		ports.announceClose(*p.DrainDelay, log)
		handedOver()
		return nil
	case err := <-ports.failed:
		return err
	}
}

// monitor keeps the member's view of the grid up to date until stop is called. From the end of
// ctx on the member says that it is stopping.
func (p *Process) monitor(ctx context.Context, g *grid.Grid) (stop func()) {
	if g.Node() == nil {
		return func() {}
	}
	m := g.Node().Monitor()
	m.Extend(func(s *overview.Sample) {
		engine.Host(g).TakeReadings()
		if s.Stopping = ctx.Err() != nil; s.Disk != nil {
			s.Disk.CopyEvery = p.backupEvery
		}
	})
	m.WatchUnits(func(ctx context.Context) ([]overview.Unit, error) {
		return unitstore.Units(hosting.WithOptions(ctx, hosting.Options{Uncounted: true}), g)
	})
	m.WatchRooms(func(ctx context.Context) ([]overview.Room, error) {
		return room.Overview(hosting.WithOptions(ctx, hosting.Options{Uncounted: true}), g)
	})
	watching, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { m.Run(watching) })
	return func() {
		cancel()
		running.Wait()
	}
}

func (p *Process) introduce(g *grid.Grid) {
	c := &p.Config
	if g.Node() == nil {
		p.notef("worker  http %s  (no data here: it is on the members)", orNone(c.HTTP))
		return
	}
	p.notef("member %s  redis %s  http %s  members %s  gossip %s", g.Node().Name(), orNone(c.RESP), orNone(c.HTTP), c.Listen, c.Gossip)
	if engine.Gate(g) != nil {
		p.introduceSecured(g)
	}
}

func (p *Process) notef(format string, args ...any) { p.note(fmt.Sprintf(format, args...)) }

func orNone(s string) string {
	if s == "" {
		return "none"
	}
	return s
}

// OutliveReaders keeps the process running after the reader of its output or log has exited. Such
// writes then fail. By default Go exits on the first one (SIGPIPE), which suits only commands whose
// job is to print.
func OutliveReaders() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// Logger returns the log of a process, at a level that is given by its name.
func Logger(out io.Writer, level string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, usagef("unknown log level %q", level)
	}
	return slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: l})), nil
}

// Listen opens a listener and explains the usual failure. flag is the one that chooses
// another port.
func Listen(addr, name, flag string) (net.Listener, error) {
	var lc net.ListenConfig
	l, err := lc.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("%s port: %w (is another member or writer running? choose another port with %s)", name, err, flag)
	}
	return tcp.Listener(l), nil
}
