package main

import (
	"context"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/internal/sys/version"
)

func (a *app) devCommand() *cobra.Command {
	p := serve.Process{Out: a.Err}
	var application applicationFlags
	c := &cobra.Command{
		Use:   "dev [flags]\n  spacegrid dev DIR [flags] [-- ARG...]",
		Short: "Run one member on loopback, or an application that is rebuilt when it changes",
		Long:  devHelp,
		Example: `  spacegrid dev
  spacegrid dev shop
  spacegrid dev shop --postgres postgres://localhost/shop`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := checkDevArgs(c, args); err != nil {
				return err
			}
			if len(args) > 0 {
				return a.runApplication(c, &application, args[0], args[1:])
			}
			p.Config.Expect = 1
			if p.DrainDelay == nil {
				p.DrainDelay = new(time.Duration) // there is no other member to turn to
			}
			if p.Config.Name == "" {
				p.Config.Name = "dev"
			}
			p.Opened = func(_ context.Context, g *grid.Grid) error {
				if g.Gate() != nil {
					return nil // a closed member introduces itself
				}
				a.Notef("spacegrid %s  dev: data in memory, no TLS, loopback only; not for production", version.Program)
				if p.Config.RESP != "" {
					a.Notef("  redis      redis-cli -h %s", hostPortFlags(p.Config.RESP))
				}
				if p.Config.HTTP != "" {
					a.Notef("  console    http://%s/", p.Config.HTTP)
					a.Notef("  http       curl http://%s/v1/spaces", p.Config.HTTP)
					a.Notef("  websocket  ws://%s/v1/ws", p.Config.HTTP)
					a.Notef("  metrics    http://%s/metrics", p.Config.HTTP)
				}
				a.Notef("  watch      spacegrid watch default --addr %s", p.Config.Listen)
				a.Notef("  go         grid.Dial(ctx, %q)", p.Config.Listen)
				return nil
			}
			return asUsage(p.RunMember(c.Context()))
		},
	}
	p.Register(c)
	application.register(c)
	if err := c.Flags().Set("log-level", "warn"); err != nil {
		panic(err)
	}
	return c
}

// hostPortFlags turns host:port into what redis-cli takes.
func hostPortFlags(addr string) string {
	host, port := splitHostPort(addr)
	return host + " -p " + port
}

func splitHostPort(addr string) (host, port string) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr, ""
	}
	return host, port
}
