package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// helpGroup is a task, and the names of its commands.
type helpGroup struct{ title, commands string }

// helpGroups are the sections of spacegrid --help. Every command is named in one of them, which a test checks.
var helpGroups = []helpGroup{
	{"Start", "new dev demo"},
	{"Read and write entries", "write read change delete take query aggregate explain watch import export"},
	{"Define spaces", "spaces space apply collisions"},
	{"Run applications", "call unit jobs room"},
	{"Use queues, locks and channels", "claim ack nack extend lock leader allow publish subscribe"},
	{"Connect databases and brokers", "reader sink pump writer"},
	{"Run a cluster", "serve config members member scale upgrade"},
	{"Monitor", "status doctor top events history"},
	{"Back up and recover", "backup site store recover"},
	{"Secure", "user token join-token cert"},
	{"Measure and test", "bench trial chaos"},
	{"About this program", "version help"},
}

// groupCommands puts the commands of root into helpGroups. cobra lists the commands of a group by name.
func groupCommands(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	// Scripts find the commands below this heading, up to the next line that ends with a colon.
	heading := "Available Commands:\n\n"
	for _, group := range helpGroups {
		root.AddGroup(&cobra.Group{ID: group.title, Title: heading + group.title})
		heading = ""
		names := strings.Fields(group.commands)
		for _, c := range root.Commands() {
			if slices.Contains(names, c.Name()) {
				c.GroupID = group.title
			}
		}
	}
}

// addHelpAll gives the help command the hidden flag --all, which prints the help of every command below a line
// "# COMMAND". With it, internal/proof/surface lists the command lines without starting a process for each.
func addHelpAll(root *cobra.Command) {
	commands := root.Commands()
	help := commands[slices.IndexFunc(commands, func(c *cobra.Command) bool { return c.Name() == "help" })]
	all := help.Flags().Bool("all", false, "print the help of every command")
	help.Flags().Lookup("all").Hidden = true
	helpOne := help.Run
	help.RunE = func(c *cobra.Command, args []string) error {
		if *all {
			return helpTree(root)
		}
		helpOne(c, args)
		return nil
	}
}

// helpTree prints the help of c, and of the commands that it lists.
func helpTree(c *cobra.Command) error {
	c.Println("#", c.CommandPath())
	c.InitDefaultHelpFlag()
	if err := c.Help(); err != nil {
		return err
	}
	for _, sub := range c.Commands() {
		if !sub.IsAvailableCommand() && sub.Name() != "help" {
			continue
		}
		if err := helpTree(sub); err != nil {
			return err
		}
	}
	return nil
}
