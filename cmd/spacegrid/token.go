package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

func (a *app) tokenCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "token", Short: "Create and remove login tokens for applications",
		Long: `A token has the rights of its user. A user may have several tokens, so you can rotate
them without downtime: add a new one, deploy it, then remove the old one.`,
	}
	q := access.Request{Verb: access.AddToken}
	add := &cobra.Command{Use: "add USER", Short: "Create a token and print it", Args: cobra.ExactArgs(1), RunE: func(c *cobra.Command, args []string) error {
		q.Name = args[0]
		return a.administer(c.Context(), q)
	}}
	add.Flags().DurationVar(&q.Life, "expires", 0, "how long the token is valid (default: until it is removed)")
	add.Flags().StringVar(&q.Note, "note", "", "description of the token's purpose")
	c.AddCommand(add,
		&cobra.Command{Use: "list", Short: "List the tokens by id", Args: cobra.NoArgs, RunE: a.listTokens},
		&cobra.Command{Use: "remove ID", Short: "Remove a token and end its sessions", Args: cobra.ExactArgs(1), RunE: func(c *cobra.Command, args []string) error {
			return a.administer(c.Context(), access.Request{Verb: access.RemoveToken, Name: args[0]})
		}},
	)
	return c
}

func (a *app) listTokens(c *cobra.Command, _ []string) error {
	answer, err := a.Administer(c.Context(), access.Request{Verb: access.List})
	if err != nil {
		return err
	}
	t := cli.Table{Header: []string{"ID", "USER", "CREATED", "BY", "EXPIRES", "NOTE"}}
	for _, x := range answer.Tokens {
		expires := "never"
		if !x.Expires.IsZero() {
			expires = x.Expires.Format(time.RFC3339)
		}
		t.Add(x.ID, x.User, x.Created.Format(time.RFC3339), x.By, expires, x.Note)
	}
	return a.Show(append([]access.Token{}, answer.Tokens...), &t)
}
