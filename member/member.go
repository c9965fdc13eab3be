// Package member turns processing units into a server program. The program has everything that
// spacegrid serve has: its flags, the Redis and HTTP ports, sinks, metrics, logging and graceful
// shutdown.
//
//	func main() {
//		u := processingunit.New("tickets")
//		…
//		member.Main(u)
//	}
//
// With --worker, the same program holds no data. It connects to the members at --addr and runs its
// units' jobs, schedules and watches. You can start and stop any number of workers.
//
// A program that needs a different lifecycle calls grid.Open and processingunit.Unit.Deploy itself.
package member

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/serve"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Main parses the command line and runs the program until SIGINT or SIGTERM, then returns. It exits
// the process with status 1 after a failure, and with status 2 after a usage error.
//
// Main also parses the flags that the program has defined with package flag, before any function of
// a unit runs, so do not call flag.Parse. These flags take two hyphens, and override a member's
// flag of the same name.
func Main(units ...*processingunit.Unit) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	p := &program{Process: serve.Process{Out: os.Stderr}, units: units}
	err := p.command().ExecuteContext(ctx)
	stop()
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, "error:", err)
	status := 1
	if _, usage := errors.AsType[serve.UsageError](err); usage || !p.begun {
		fmt.Fprintln(os.Stderr, "  --help lists the flags")
		status = 2
	}
	os.Exit(status) //nolint:revive // it stands for the program's main
}

// workerFlags are the flags that apply with --worker.
var workerFlags = []string{"worker", "addr", "http", "allow-origin", "drain-delay", "insecure", "log-level"}

type program struct {
	serve.Process
	units  []*processingunit.Unit
	worker bool
	addrs  []string
	begun  bool // the command line was valid
}

func (p *program) command() *cobra.Command {
	var ours cobra.Command
	p.Register(&ours)
	p.Login.Register(ours.Flags())
	ours.Flags().BoolVar(&p.worker, "worker", false, "hold no data: run jobs, schedules and watches for the members at --addr")
	ours.Flags().StringSliceVar(&p.addrs, "addr", []string{"127.0.0.1:7381"}, "with --worker: peer address of a member, or several")
	c := &cobra.Command{
		Use: filepath.Base(os.Args[0]), Short: "Run a member of a grid, or a worker, with the processing units of this program",
		Args: cobra.NoArgs, SilenceUsage: true, SilenceErrors: true,
		PreRunE: func(*cobra.Command, []string) error { return p.check(ours.Flags()) },
		RunE:    func(c *cobra.Command, _ []string) error { return p.run(c.Context()) },
	}
	// Add the program's flags first, so that a flag of a later release cannot shadow one.
	c.Flags().AddGoFlagSet(flag.CommandLine)
	c.Flags().AddFlagSet(ours.Flags())
	return c
}

// check refuses flags that would have no effect.
func (p *program) check(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		switch {
		case slices.Contains(serve.CredentialFlags, f.Name):
			if f.Changed && !p.worker {
				err = fmt.Errorf("--%s is for --worker; a member joins with --join-token-file", f.Name)
			}
		case f.Changed && p.worker && !slices.Contains(workerFlags, f.Name):
			err = fmt.Errorf("--%s is for members; a worker finds them with --addr", f.Name)
		case f.Changed && !p.worker && f.Name == "addr":
			err = errors.New("--addr is for --worker; a member finds the others with --join")
		}
	})
	return err
}

func (p *program) run(ctx context.Context) error {
	p.begun, p.Ready = true, p.deploy
	if p.worker {
		return p.RunWorker(ctx, p.addrs)
	}
	for _, u := range p.units {
		p.Config.Units = append(p.Config.Units, u.Name())
	}
	return p.RunMember(ctx)
}

func (p *program) deploy(ctx context.Context, g *grid.Grid) error {
	for _, u := range p.units {
		deploy := u.Deploy
		if p.worker {
			deploy = u.DeployWorkers
		}
		if err := deploy(ctx, g); err != nil {
			return err
		}
	}
	return nil
}
