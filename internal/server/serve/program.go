package serve

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/entry/evolution"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	workerFlag       = "worker"
	programHashBytes = 8
)

// workerFlags are the flags that apply with --worker.
var workerFlags = []string{workerFlag, configFlag, "log-format", "addr", "name", "app", "http", "allow-origin", "drain-delay", "insecure", "log-level"}

// Program is a member or a worker that runs processing units: see package member.
type Program struct {
	Process
	Units []*processingunit.Unit
	Begun bool // the command line was valid

	worker bool
	addrs  []string
}

// Command returns the program's command line. It includes the flags that were defined with package flag.
func (p *Program) Command() *cobra.Command {
	if p.Out == nil {
		p.Out = os.Stderr
	}
	var ours cobra.Command
	p.Register(&ours)
	p.Login.Register(ours.Flags())
	ours.Flags().BoolVar(&p.worker, workerFlag, false, "hold no data: run services, routes, jobs, schedules and watches for the members at --addr")
	ours.Flags().StringSliceVar(&p.addrs, "addr", []string{"127.0.0.1:7381"}, "with --worker: peer address of a member, or several")
	ours.Flags().StringVar(&p.app, "app", "", "address for the HTTP routes of the units, without the grid's TLS and logins (default: none)")
	p.Settings.Register(ours.Flags())
	p.Settings.ignores = p.ignoresVariable
	// These flags are no settings, so they are not read from the environment or the file.
	var printRules, printFields bool
	actions := pflag.NewFlagSet("", pflag.ContinueOnError)
	actions.BoolVar(&printRules, "print-rules", false, "print the rules that the user of a worker needs in a secured grid, one on each line, and exit")
	actions.BoolVar(&printFields, evolution.Flag, false, "print the fields that the units store in their spaces, as JSON, and exit")
	c := &cobra.Command{
		Use: filepath.Base(os.Args[0]), Short: "Run a member of a grid, or a worker, with the processing units of this program",
		Args: cobra.NoArgs, SilenceUsage: true, SilenceErrors: true,
		PreRunE: func(*cobra.Command, []string) error {
			if printRules || printFields {
				return nil
			}
			if err := p.Settings.Load(); err != nil {
				return err
			}
			return p.Settings.Explain(p.check(ours.Flags()))
		},
		RunE: func(c *cobra.Command, _ []string) error {
			if printRules {
				return p.printRules(c.OutOrStdout())
			}
			if printFields {
				return p.printFields(c.OutOrStdout())
			}
			return p.Settings.Explain(p.run(c.Context()))
		},
	}
	// Add the program's flags first, so that a flag of a later release cannot shadow one.
	c.Flags().AddGoFlagSet(flag.CommandLine)
	c.Flags().AddFlagSet(ours.Flags())
	c.Flags().AddFlagSet(actions)
	ShortenSwitches(c)
	return c
}

// printRules prints the rules that a worker with all units of the program needs.
func (p *Program) printRules(out io.Writer) error {
	p.Begun = true
	var all []string
	for _, u := range p.Units {
		rules, err := u.WorkerRules()
		if err != nil {
			return err
		}
		all = append(all, rules...)
	}
	slices.Sort(all)
	for _, rule := range slices.Compact(all) {
		if _, err := fmt.Fprintln(out, rule); err != nil {
			return err
		}
	}
	return nil
}

// printFields prints what spacegrid unit update compares between two versions.
func (p *Program) printFields(out io.Writer) error {
	p.Begun = true
	report := evolution.Report{Spaces: map[string]evolution.Space{}}
	for _, u := range p.Units {
		friend.Of[*processingunit.Unit]().ReportFields(u, &report)
	}
	return json.NewEncoder(out).Encode(report)
}

// ignoresVariable reports whether a flag's variable is meant for another role. Members, workers and
// the command line often share an environment, so that is not an error.
func (p *Program) ignoresVariable(flag string) bool {
	switch {
	case flag == "addr":
		// SPACEGRID_ADDR is commonly set for the command line. With the flag --worker it has never
		// replaced the default, and must not start to send a local worker to another grid.
		return !p.worker || p.Settings.loaded[workerFlag].origin == originFlag
	case p.worker:
		return !slices.Contains(workerFlags, flag) && !slices.Contains(CredentialFlags, flag)
	}
	return slices.Contains(CredentialFlags, flag)
}

// check refuses flags that would have no effect.
func (p *Program) check(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		switch {
		case slices.Contains(CredentialFlags, f.Name):
			if f.Changed && !p.worker {
				err = usagef("--%s is for --worker; a member joins with --join-token-file", f.Name)
			}
		case f.Changed && p.worker && !slices.Contains(workerFlags, f.Name):
			err = usagef("--%s is for members; a worker finds them with --addr", f.Name)
		case f.Changed && !p.worker && f.Name == "addr":
			err = usagef("--addr is for --worker; a member finds the others with --join")
		}
	})
	return err
}

func (p *Program) run(ctx context.Context) error {
	p.Begun, p.Ready = true, p.deploy
	if path, err := os.Executable(); err == nil && os.Getenv(revisionVariable) == "" {
		p.program, _ = HashProgram(path) // without it, an update counts this process as outdated
	}
	if p.worker {
		p.Opened = p.expect
		return p.RunWorker(ctx, p.addrs)
	}
	for _, u := range p.Units {
		p.Config.Units = append(p.Config.Units, u.Name())
	}
	return p.RunMember(ctx)
}

// HashProgram returns the hash by which a provisioner recognises its program in a process that it has not started.
func HashProgram(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, f); err != nil {
		return "", err
	}
	return hex.EncodeToString(hash.Sum(nil)[:programHashBytes]), nil
}

// expect keeps a worker's /readyz failing until all units are deployed.
func (p *Program) expect(_ context.Context, g *grid.Grid) error {
	for _, u := range p.Units {
		engine.Host(g).Expect(u.Name(), true)
	}
	return nil
}

func (p *Program) deploy(ctx context.Context, g *grid.Grid) error {
	for _, u := range p.Units {
		deploy := u.Deploy
		if p.worker {
			deploy = u.DeployWorkers
		}
		if err := p.deployWhenLoaded(ctx, g, deploy); err != nil {
			return err
		}
	}
	return nil
}
