package main

import (
	"cmp"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/server/serve"
)

func (a *app) configCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "config",
		Short: "Check or show the settings that serve would run with",
		Long: `Every flag of serve can also be set by the variable SPACEGRID_<FLAG>, or by a key of the
YAML file that --config names. A flag overrides the variable, which overrides the file.
These commands take the flags of serve and read the same sources, but start nothing.`,
	}
	c.AddCommand(a.configCheckCommand(), a.configShowCommand())
	return c
}

// configurable gives a command the flags of serve, including --config.
func configurable(c *cobra.Command) *serve.Process {
	p := &serve.Process{}
	p.Register(c)
	p.Settings.Register(c.Flags())
	return p
}

func (a *app) configCheckCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "check FILE",
		Short: "Check a configuration file, together with the environment and the flags",
		Args:  cobra.ExactArgs(1),
	}
	p := configurable(c)
	c.RunE = func(_ *cobra.Command, args []string) error {
		alone := configurable(&cobra.Command{})
		alone.Settings.File = args[0]
		if err := cmp.Or(alone.Settings.CheckFile(), c.Flags().Set("config", args[0]), p.Settings.Load()); err != nil {
			return asUsage(err)
		}
		note, err := p.Check()
		if err != nil {
			return asUsage(err)
		}
		if note != "" {
			a.Notef("warning: %s", cli.Printable(note))
		}
		a.Notef("%s is valid", args[0])
		return nil
	}
	return c
}

func (a *app) configShowCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "show",
		Short:   "Print the settings as a configuration file, with defaults as comments",
		Example: `  spacegrid config show --config /etc/spacegrid/spacegrid.yaml --origin`,
		Args:    cobra.NoArgs,
	}
	p := configurable(c)
	origin := c.Flags().Bool("origin", false, "say where each value comes from")
	c.RunE = func(*cobra.Command, []string) error {
		if err := p.Settings.Load(); err != nil {
			return asUsage(err)
		}
		if a.Flags.Output == cli.OutputJSON {
			return a.JSON(p.Settings.Show())
		}
		for _, x := range p.Settings.Show() {
			fmt.Fprintln(a.Out, x.YAML(*origin))
		}
		return nil
	}
	return c
}

// isolated makes a command that starts throwaway members, and its subcommands, unset the variables of
// serve. Those members would inherit them, and might join a real grid or open its data directory.
func isolated(c *cobra.Command) *cobra.Command {
	for _, sub := range c.Commands() {
		isolated(sub)
	}
	if run := c.RunE; run != nil {
		c.RunE = func(c *cobra.Command, args []string) error {
			for _, name := range configurable(&cobra.Command{}).Settings.Variables() {
				if err := os.Unsetenv(name); err != nil {
					return err
				}
			}
			return run(c, args)
		}
	}
	return c
}
