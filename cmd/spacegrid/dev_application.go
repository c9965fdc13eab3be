package main

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/gotool"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/rebuild"
)

const (
	// stateDir is where an application's directory has its built program and its data.
	stateDir = ".spacegrid"
	// postgresFile is the apply file of --postgres, and postgresVariable where it finds the connection string.
	postgresFile     = "postgres.yaml"
	postgresVariable = "DATABASE_URL"
	// databaseVariable stands for a member's flag --database.
	databaseVariable = "SPACEGRID_DATABASE"
)

const devHelp = `Without DIR, run one member that keeps its data in memory, with all ports on loopback.

With DIR, build the application there and run it as that member. It is a Go program that
calls member.Main, such as spacegrid new writes. When a file in DIR changes, it is built
and restarted. If it does not compile, the previous version keeps running. Its data stays
in DIR/.spacegrid/data, also for the next run; delete that directory to start again.

The flags of a member are passed on to the program, and so is everything after --.

Without --postgres, the tables that the application declares are ordinary spaces. With it,
they are those of that database, and the data is in DIR/.spacegrid/data-postgres. The
program finds the connection string in DATABASE_URL.

If there is a file DIR/postgres.yaml, --postgres applies it, and keeps the usual directory.
Its sinks and readers stay in the grid's data: in a later run without the flag they wait
for the database, until you remove them.`

// applicationFlags are the flags of dev that need a directory.
type applicationFlags struct{ app, postgres string }

func (f *applicationFlags) register(c *cobra.Command) {
	c.Flags().StringVar(&f.app, "app", "127.0.0.1:8080", "with DIR: address for the application's own HTTP routes")
	c.Flags().StringVar(&f.postgres, "postgres", "", "with DIR: connection string of a PostgreSQL database, for the application's tables, and the sinks and readers in DIR/"+postgresFile)
}

// checkDevArgs allows nothing, or a directory and the arguments of its program.
func checkDevArgs(c *cobra.Command, args []string) error {
	dash := c.ArgsLenAtDash()
	switch {
	case len(args) == 0 && (c.Flags().Changed("app") || c.Flags().Changed("postgres")):
		return cli.Usagef("--app and --postgres are for an application: name its directory, as in spacegrid dev .")
	case len(args) > 0 && dash != 1 && (dash == 0 || len(args) > 1):
		return cli.Usagef("name one directory, and put the arguments of its program after --")
	}
	return nil
}

// runApplication runs the program in dir until the command is interrupted.
func (a *app) runApplication(c *cobra.Command, f *applicationFlags, dir string, programArgs []string) error {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil || !hasGoFile(entries) {
		return cli.Usagef("%s is no directory with a Go program: spacegrid new NAME writes one", dir)
	}
	if err := gotool.Check(); err != nil {
		return err
	}
	flag := func(name string) string { return c.Flags().Lookup(name).Value.String() }
	dataName, applyFile := "data", cmp.Or(flag("apply"), filepath.Join(dir, postgresFile))
	_, noApplyFile := os.Stat(applyFile)
	if f.postgres != "" && noApplyFile != nil {
		dataName = "data-postgres" // a table is loaded only into an empty space
	}
	data, err := filepath.Abs(cmp.Or(flag("dir"), filepath.Join(dir, stateDir, dataName)))
	if err != nil {
		return err
	}
	run := rebuild.Config{
		Dir: dir, Program: filepath.Join(abs, stateDir, "bin", filepath.Base(abs)), Out: a.Out, Err: a.Err,
		Args:   []string{"--name=dev", "--dir=" + data, "--drain-delay=0s", "--app=" + f.app},
		Ignore: []string{data, filepath.Join(abs, "bin"), filepath.Join(abs, "data")}, // the last is that of unit run
	}
	run.Env = f.environment()
	if f.postgres != "" && noApplyFile == nil {
		run.Args = append(run.Args, "--apply="+applyFile)
	}
	given, err := memberArgs(c.LocalNonPersistentFlags())
	if err != nil {
		return err
	}
	run.Args = append(append(run.Args, given...), programArgs...)
	a.Notef("application  http://%s/", f.app)
	if base, err := strconv.Atoi(flag("port-base")); err == nil && flag("http") != "-" {
		a.Notef("console      http://%s/", cmp.Or(flag("http"), net.JoinHostPort("127.0.0.1", strconv.Itoa(base+1))))
	}
	a.Notef("data         %s", data)
	return rebuild.Run(c.Context(), run)
}

// environment returns the variables that name the program's database. A flag would be refused by a program of an earlier release.
func (f *applicationFlags) environment() []string {
	if f.postgres == "" {
		return []string{databaseVariable + "=" + cmp.Or(os.Getenv(databaseVariable), "none")}
	}
	return []string{postgresVariable + "=" + f.postgres, databaseVariable + "=env:" + postgresVariable}
}

func hasGoFile(entries []os.DirEntry) bool {
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".go" {
			return true
		}
	}
	return false
}

// memberArgs returns the flags of a member that were given, as arguments.
func memberArgs(flags *pflag.FlagSet) (args []string, err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		switch {
		case !f.Changed, f.Name == "postgres":
		case f.Value.Type() == "func": // it does not keep its text
			err = cli.Usagef("with a directory, put --%s after --", f.Name)
		default:
			for _, v := range values {
				args = append(args, fmt.Sprintf("--%s=%s", f.Name, v))
			}
		}
	})
	return args, err
}
