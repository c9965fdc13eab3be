// Command spacegrid is the one binary of Spacegrid: a member of a grid, and the
// tools to work with one. Every subcommand is one file, except import and export, which
// are in internal/transfer, and those that try the product out (demo, trial, bench and
// chaos), which are packages below internal/harness.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness/bench"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness/chaos"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness/demo"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness/trial"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/transfer"
	"github.com/spacegrid/spacegrid/internal/server/serve"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// run carries out one command line and returns the exit status.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	app := &app{&cli.App{In: stdin, Out: stdout, Err: stderr}}
	root := app.root()
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	c, err := root.ExecuteContextC(ctx)
	if err != nil {
		app.Report(c, err)
	}
	return cli.ExitCode(err)
}

// app has a method for each subcommand, and what all of them share.
type app struct{ *cli.App }

func (a *app) root() *cobra.Command {
	var version bool
	root := &cobra.Command{
		Use:   "spacegrid",
		Short: "Run your Go code next to its data in a replicated in-memory grid",
		Long: `Spacegrid is for applications whose load comes all at once: ticket sales, auctions, carts.
Your Go code runs next to its data in a replicated in-memory grid, so a request rarely
waits for a database. Transactions then stream to your existing PostgreSQL tables in the
background, whole and in order.

Try it:
  spacegrid new shop                 write a small application
  spacegrid dev shop                 run it, and rebuild it on every change
  spacegrid demo                     run a ticket sale on three processes and kill one
  spacegrid dev                      run one in-memory member on loopback
  redis-cli -p 7379 set a 1          write with any Redis client
  spacegrid watch default            print changes as they happen`,
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if version {
				return a.versionCommand().RunE(c, nil)
			}
			return c.Help()
		},
	}
	root.CompletionOptions.HiddenDefaultCmd = true
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return cli.Usagef("%w", err) })
	root.Flags().BoolVar(&version, "version", false, "print the version")
	a.Flags.Register(root)
	root.AddCommand(
		a.devCommand(), a.serveCommand(), isolated(demo.Command(a.App, a.member)), isolated(trial.Command(a.App)),
		a.statusCommand(), a.doctorCommand(), a.eventsCommand(), a.membersCommand(), a.spacesCommand(), a.spaceCommand(), a.collisionsCommand(),
		a.writeCommand(), a.readCommand(), a.takeCommand(), a.queryCommand(), a.watchCommand(),
		a.changeCommand(), a.claimCommand(), a.ackCommand(), a.nackCommand(), a.extendCommand(), a.aggregateCommand(), a.explainCommand(), a.callCommand(),
		transfer.ImportCommand(a.App), transfer.ExportCommand(a.App), a.storeCommand(), a.pumpCommand(), a.sinkCommand(), a.readerCommand(), a.writerCommand(), isolated(bench.Command(a.App)), isolated(chaos.Command(a.App)), a.upgradeCommand(), a.versionCommand(),
		a.userCommand(), a.tokenCommand(), a.joinTokenCommand(), a.certCommand(),
	)
	root.AddCommand(a.memberCommand(), a.scaleCommand(), a.unitCommand(), a.jobsCommand(), a.historyCommand(), a.topCommand())
	root.AddCommand(a.lockCommand(), a.leaderCommand(), a.allowCommand(), a.roomCommand())
	root.AddCommand(a.publishCommand(), a.subscribeCommand())
	root.AddCommand(a.configCommand(), a.applyCommand(), a.backupCommand(), a.siteCommand(), a.recoverCommand())
	root.AddCommand(a.newCommand(), a.deleteCommand())
	cli.ExplainArgs(root)
	groupCommands(root)
	addHelpAll(root)
	serve.ShortenSwitches(root)
	return root
}
