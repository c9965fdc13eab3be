package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// suggestDistance is by how many letters a command may be mistyped and still be suggested.
const suggestDistance = 2

// synonyms maps the words of other programs to the names of subcommands.
var synonyms = map[string]string{"ls": "list", "rm": "remove", "drop": "remove", "delete": "remove"}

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
		if like := suggestions(c, args[0]); len(like) > 0 {
			return Usagef("%w: did you mean %s?", err, strings.Join(like, " or "))
		}
		return err
	}
}

// suggestions returns what may be meant by an unknown subcommand of c. A word that a command has in SuggestFor, or that names a
// command one level down, beats one with a similar spelling.
func suggestions(c *cobra.Command, word string) []string {
	if usual, ok := synonyms[word]; ok && c.HasParent() {
		if like := suggestions(c, usual); len(like) > 0 {
			return like
		}
	}
	var named, below []string
	for _, sub := range c.Commands() {
		if sub.Name() == word || slices.Contains(sub.SuggestFor, word) {
			named = append(named, sub.Name())
		}
		if slices.ContainsFunc(sub.Commands(), func(x *cobra.Command) bool { return x.Name() == word }) {
			below = append(below, sub.Name()+" "+word)
		}
	}
	if plural, _, _ := c.Root().Find([]string{c.Name() + "s"}); word == "list" && plural != nil && plural.HasParent() {
		named = append(named, plural.CommandPath())
	}
	if exact := slices.Concat(named, below); len(exact) > 0 {
		return exact
	}
	return c.SuggestionsFor(word)
}

// helpFor returns the command line that shows the help of a command.
func helpFor(c *cobra.Command) string {
	return strings.Replace(c.CommandPath(), c.Root().Name(), c.Root().Name()+" help", 1)
}
