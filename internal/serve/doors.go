package serve

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/version"
)

// authTime is how long a Redis client has for TLS and AUTH: enough to type it.
const authTime = 10 * time.Second

// doors are the listeners through which clients reach a member. They listen
// before the member opens, so that a taken port is found at once, and are served
// when it is there.
type doors struct {
	respListener, webListener net.Listener
	resp                      *resp.Server
	web                       *web.Server
	lobby                     *lobby // webListener, once answerProbes has been called
	serving                   sync.WaitGroup
	failed                    chan error // one slot for each door
}

func listenDoors(respAddr, httpAddr string) (*doors, error) {
	d := &doors{failed: make(chan error, 2)}
	var err error
	if respAddr != "" {
		if d.respListener, err = Listen(respAddr, "redis", "--port-base"); err != nil {
			return nil, err
		}
	}
	if httpAddr != "" {
		if d.webListener, err = Listen(httpAddr, "http", "--port-base"); err != nil {
			return nil, errors.Join(err, d.closeListeners())
		}
	}
	return d, nil
}

// answerProbes answers /healthz, /readyz and /metrics until the doors are served.
func (d *doors) answerProbes(log *slog.Logger) {
	if d.webListener != nil {
		d.lobby = openLobby(d.webListener, log)
		d.webListener = d.lobby
	}
}

func (d *doors) closeListeners() error {
	var err error
	for _, l := range []net.Listener{d.respListener, d.webListener} {
		if l != nil {
			err = errors.Join(err, l.Close())
		}
	}
	return err
}

// serve starts to serve g on the ports, with their settings from f.
func (d *doors) serve(g *grid.Grid, f *Flags, log *slog.Logger) error {
	var self grid.MemberID // a worker is no member
	if g.Node() != nil {
		self = g.Node().Name()
	}
	if d.webListener != nil {
		var err error
		if d.web, err = web.New(web.Config{Grid: g, Self: self, AllowedOrigins: f.origins, AllowedHosts: f.hosts, Logger: log}); err != nil {
			return err
		}
		d.lobby.handOver(d.web)
		d.run(func() error { return d.web.Serve(d.webListener) })
	}
	if d.respListener != nil {
		commands := resp.NewCommands(resp.CommandsConfig{
			Grid: g, Self: string(self), Version: version.Program, Logger: log, Port: d.respListener.Addr().(*net.TCPAddr).Port,
			AtomicMSET: f.atomicMSET,
		})
		d.resp = resp.New(resp.Config{Handler: commands, AuthTimeout: authTime, Logger: log})
		d.run(func() error { return d.resp.Serve(d.respListener) })
	}
	return nil
}

// run serves a door until it is closed; any other end is reported.
func (d *doors) run(serve func() error) {
	d.serving.Go(func() {
		if err := serve(); err != nil {
			d.failed <- err
		}
	})
}

// announceClose fails /readyz and lets the doors serve on for delay, so that load balancers
// turn away before connections are refused. Another signal ends the wait.
func (d *doors) announceClose(delay time.Duration, log *slog.Logger) {
	// Before the announcement: whoever sees it may send the next signal at once.
	again, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if d.web != nil {
		d.web.AnnounceDrain()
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

// close lets the requests in progress finish, until ctx ends, and closes the
// doors.
func (d *doors) close(ctx context.Context) {
	// Whoever is still connected at the end of ctx is cut off; that is no error.
	if d.web != nil {
		_ = d.web.Drain(ctx)
		d.lobby.shutDown(ctx)
	}
	if d.resp != nil {
		_ = d.resp.Drain(ctx)
	}
	d.serving.Wait()
}
