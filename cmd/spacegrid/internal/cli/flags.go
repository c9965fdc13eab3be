package cli

import (
	"context"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/server/serve"
)

// Addresses at which a member listens unless it is told otherwise: for Redis clients,
// and for members and remote clients.
const (
	DefaultRESP = "127.0.0.1:7379"
	DefaultPeer = "127.0.0.1:7381"
)

// AddrVariable is the environment variable that stands in for --addr.
const AddrVariable = "SPACEGRID_ADDR"

// Flags are those of every subcommand.
type Flags struct {
	Addrs   []string      // of members, for remote clients
	Output  string        // OutputTable or OutputJSON
	Timeout time.Duration // of one command

	given *pflag.FlagSet
	login serve.Credentials
	admin string // the data directory whose socket is used
}

// What Flags.Output may be.
const (
	OutputTable = "table"
	OutputJSON  = "json"
)

// Register gives the flags to the root command, which checks them before any subcommand runs.
func (f *Flags) Register(root *cobra.Command) {
	p := root.PersistentFlags()
	p.StringSliceVar(&f.Addrs, "addr", []string{DefaultPeer}, "peer address of one or more members; also from $"+AddrVariable)
	p.StringVarP(&f.Output, "output", "o", OutputTable, "table or json")
	p.DurationVar(&f.Timeout, "timeout", 30*time.Second, "timeout for the command")
	f.given = p
	f.login.Register(p)
	p.StringVar(&f.admin, "admin", "", "data directory of a secured member on this machine; gives all rights without a login; also from $"+adminVariable)
	root.PersistentPreRunE = func(*cobra.Command, []string) error {
		if addrs := strings.Fields(strings.ReplaceAll(os.Getenv(AddrVariable), ",", " ")); len(addrs) > 0 && !p.Changed("addr") {
			f.Addrs = addrs
		}
		if f.Output != OutputTable && f.Output != OutputJSON {
			return Usagef("unknown output %q: table or json", f.Output)
		}
		if f.Timeout <= 0 {
			return Usagef("the timeout must be positive")
		}
		return f.completeAdmin(p.Changed("addr"))
	}
}

// Login returns the flags by which another command line logs in as this one has. None is a secret.
func (f *Flags) Login() (words []string) {
	if f.admin != "" {
		return []string{"--admin", f.admin}
	}
	for _, name := range []string{"ca", "user", "password-file", "token-file"} {
		if f.given.Changed(name) {
			words = append(words, "--"+name, f.given.Lookup(name).Value.String())
		}
	}
	return words
}

// Dial connects to the grid that the flags name. It blocks until a member answers, the
// timeout is over, or every address has refused connections for ten seconds.
func (a *App) Dial(ctx context.Context) (*grid.Grid, error) {
	for _, addr := range a.Flags.Addrs {
		if _, _, err := net.SplitHostPort(addr); err == nil && !strings.Contains(addr, "/") {
			return a.dial(ctx)
		}
	}
	return nil, Usagef("the address of a member is HOST:PORT, such as %s, not %q", DefaultPeer, strings.Join(a.Flags.Addrs, ","))
}

func (a *App) dial(ctx context.Context) (*grid.Grid, error) {
	dialCtx, cancel := context.WithTimeout(ctx, a.Flags.Timeout)
	defer cancel()
	dial, err := a.Dialer()
	if err != nil {
		return nil, err
	}
	return DialMembers(dialCtx, dial, a.Flags.Addrs)
}

// WithGrid runs fn with a connection and the command's timeout.
func (a *App) WithGrid(ctx context.Context, fn func(context.Context, *grid.Grid) error) error {
	ctx, cancel := context.WithTimeout(ctx, a.Flags.Timeout)
	defer cancel()
	g, err := a.Dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	return fn(ctx, g)
}
