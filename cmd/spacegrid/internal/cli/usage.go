package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

// suggestDistance is by how many letters a command may be mistyped and still be suggested.
const suggestDistance = 2

// ExplainArgs has a command, and all below it, answer arguments that they do not take with
// what they do take.
func ExplainArgs(c *cobra.Command) {
	for _, sub := range c.Commands() {
		ExplainArgs(sub)
	}
	if !c.Runnable() { // cobra would answer anything with the help, and with success
		c.Args, c.RunE = cobra.NoArgs, func(c *cobra.Command, _ []string) error { return c.Help() }
	}
	check := c.Args
	if check == nil {
		return
	}
	c.SuggestionsMinimumDistance = suggestDistance
	c.Args = func(c *cobra.Command, args []string) error {
		err := check(c, args)
		switch {
		case err == nil || !misused(err):
			return err
		case !c.HasSubCommands() || len(args) == 0:
			return Usagef("wrong number of arguments (%d); usage: %s", len(args), c.UseLine())
		}
		if like := c.SuggestionsFor(args[0]); len(like) > 0 {
			return Usagef("%w: did you mean %s?", err, strings.Join(like, " or "))
		}
		return err
	}
}

// helpFor returns the command line that shows the help of a command.
func helpFor(c *cobra.Command) string {
	return strings.Replace(c.CommandPath(), c.Root().Name(), c.Root().Name()+" help", 1)
}
