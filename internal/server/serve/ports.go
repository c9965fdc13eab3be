package serve

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/version"
)

// authTime is how long a Redis client has for TLS and AUTH: enough to type it.
const authTime = 10 * time.Second

// clientPorts holds the Redis and HTTP listeners. They are bound before the member opens, so that a
// port conflict is reported at once, and are served once it is open.
type clientPorts struct {
	respListener, webListener net.Listener
	resp                      *resp.Server
	web                       *web.Server
	app                       *appServer      // nil until the units are deployed, and without --app
	startup                   *startupHandler // webListener, once answerProbes has been called
	gate                      atomic.Pointer[admission.Gate]
	serving                   sync.WaitGroup
	failed                    chan error // buffered: one error per port
}

func listenPorts(respAddr, httpAddr string) (*clientPorts, error) {
	p := &clientPorts{failed: make(chan error, 3)}
	var err error
	if respAddr != "" {
		if p.respListener, err = Listen(respAddr, "redis", "--port-base"); err != nil {
			return nil, err
		}
		p.respListener = pacedListener{p.respListener, &p.gate}
	}
	if httpAddr != "" {
		if p.webListener, err = Listen(httpAddr, "http", "--port-base"); err != nil {
			return nil, errors.Join(err, p.closeListeners())
		}
		p.webListener = pacedListener{p.webListener, &p.gate}
	}
	return p, nil
}

// answerProbes answers /healthz, /readyz and /metrics until serve is called.
func (p *clientPorts) answerProbes(log *slog.Logger) {
	if p.webListener != nil {
		p.startup = newStartupHandler(p.webListener, log)
		p.webListener = p.startup
	}
}

func (p *clientPorts) closeListeners() error {
	var err error
	for _, l := range []net.Listener{p.respListener, p.webListener} {
		if l != nil {
			err = errors.Join(err, l.Close())
		}
	}
	return err
}

// serve starts to serve g on the ports, with their settings from f.
func (p *clientPorts) serve(g *grid.Grid, f *Flags, log *slog.Logger) error {
	var self grid.MemberID // a worker is no member
	if g.Node() != nil {
		self = g.Node().Name()
		p.gate.Store(g.Node().Monitor().Admission)
	}
	if p.webListener != nil {
		var err error
		if p.web, err = web.New(web.Config{Grid: g, Self: self, AllowedOrigins: f.origins, AllowedHosts: f.hosts, Logger: log}); err != nil {
			return err
		}
		p.startup.handOver(p.web)
		p.run(func() error { return p.web.Serve(p.webListener) })
	}
	if p.respListener != nil {
		commands := resp.NewCommands(resp.CommandsConfig{
			Grid: g, Self: string(self), Version: version.Program, Logger: log, Port: p.respListener.Addr().(*net.TCPAddr).Port,
			AtomicMSET: f.atomicMSET, SentinelNames: f.masterNames,
		})
		p.resp = resp.New(resp.Config{Handler: commands, AuthTimeout: authTime, MaxConnsPerAddr: f.respPerHost, Logger: log})
		p.run(func() error { return p.resp.Serve(p.respListener) })
	}
	return nil
}

// serveApp opens the port for the routes of units. It listens only once they are deployed: until then a
// load balancer must be refused, not kept waiting.
func (p *clientPorts) serveApp(g *grid.Grid, addr string, log *slog.Logger) (err error) {
	if addr == "" {
		return nil
	}
	if p.app, err = listenApp(engine.Host(g), addr, log); err == nil {
		p.run(p.app.serve)
	}
	return err
}

// run serves a port in a new goroutine until it is closed. Any other exit is reported on failed.
func (p *clientPorts) run(serve func() error) {
	p.serving.Go(func() {
		if err := serve(); err != nil {
			p.failed <- err
		}
	})
}

// announceClose fails /readyz and keeps serving for delay, so that load balancers drain this member
// before it refuses connections. Another signal ends the wait.
func (p *clientPorts) announceClose(delay time.Duration, log *slog.Logger) {
	// Register first: the next signal may follow the announcement immediately.
	again, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if p.web != nil {
		p.web.AnnounceDrain()
	}
	if delay <= 0 {
		return
	}
	log.Info("still serving while load balancers drain this member; send another signal to stop waiting", "delay", delay)
	select {
	case <-time.After(delay):
	case <-again.Done():
	}
}

// close waits for requests in progress until ctx ends, and closes the ports.
func (p *clientPorts) close(ctx context.Context) {
	if p.app != nil {
		p.serving.Go(p.app.drain)
	}
	// Connections that are still open when ctx ends are closed. That is not an error.
	if p.web != nil {
		_ = p.web.Drain(ctx)
		p.startup.shutDown(ctx)
	}
	if p.resp != nil {
		_ = p.resp.Drain(ctx)
	}
	p.serving.Wait()
}
