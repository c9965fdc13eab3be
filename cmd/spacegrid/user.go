package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

func (a *app) userCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "user", Short: "Manage the users and permissions of a secured grid",
		Long: `A user has a set of rules, which are additive, and a password, tokens or both.

  read:SPACE      read, query, aggregate, watch
  take:SPACE      also take, delete, claim
  write:SPACE     also write, change, clear
  own:SPACE       also create, alter, drop the space
  call:UNIT       call the handlers of a unit
  run:UNIT        get calls of a unit's services and routes, as its worker
  monitor         view members, sinks and metrics
  operate         also change them
  grant           manage users, tokens and join tokens
  admin           all of these

A name may end in *. LEVEL:SPACE:PREFIX* applies only to keys with that prefix. On a
member's machine, --admin DIR needs no login.`,
		Example: `  spacegrid user add shop 'own:orders*' 'write:default:cart:*' --admin data`,
	}
	alter := func(use, short string, args cobra.PositionalArgs, fill func(q *access.Request, rest []string) error) *cobra.Command {
		return &cobra.Command{Use: use, Short: short, Args: args, RunE: func(c *cobra.Command, args []string) error {
			q := access.Request{Verb: access.AlterUser, Name: args[0]}
			if err := fill(&q, args[1:]); err != nil {
				return err
			}
			return a.administer(c.Context(), q)
		}}
	}
	var withPassword bool
	add := alter("add NAME [RULE...]", "Add a user, and print a token for it unless you set a password", cobra.MinimumNArgs(1), func(q *access.Request, rules []string) (err error) {
		q.Verb = access.AddUser
		if q.Grant, err = access.ParseRules(rules...); err == nil && withPassword {
			q.Password, err = a.newPassword()
		}
		return err
	})
	add.Flags().BoolVar(&withPassword, "password-stdin", false, "read the user's password from standard input")
	disable := func(disabled bool) func(*access.Request, []string) error {
		return func(q *access.Request, _ []string) error { q.Disabled = &disabled; return nil }
	}
	c.AddCommand(add,
		alter("grant NAME RULE...", "Grant rules to a user", cobra.MinimumNArgs(2), func(q *access.Request, rules []string) (err error) {
			q.Grant, err = access.ParseRules(rules...)
			return err
		}),
		alter("revoke NAME RULE...", "Revoke rules from a user, including on open connections", cobra.MinimumNArgs(2), func(q *access.Request, rules []string) (err error) {
			q.Revoke, err = access.ParseRules(rules...)
			return err
		}),
		alter("passwd NAME", "Set a password from standard input, and end sessions that used the old one", cobra.ExactArgs(1), func(q *access.Request, _ []string) (err error) {
			q.Password, err = a.newPassword()
			return err
		}),
		alter("disable NAME", "End all sessions of a user and reject new logins", cobra.ExactArgs(1), disable(true)),
		alter("enable NAME", "Re-enable a disabled user", cobra.ExactArgs(1), disable(false)),
		alter("remove NAME", "Remove a user and its tokens", cobra.ExactArgs(1), func(q *access.Request, _ []string) error {
			q.Verb = access.RemoveUser
			return nil
		}),
		a.usersCommand("list", "List the users with their rules", access.List),
		a.usersCommand("whoami", "Show the current user and its rules", access.WhoAmI),
	)
	return c
}

func (a *app) usersCommand(use, short string, verb access.Verb) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		answer, err := a.Administer(c.Context(), access.Request{Verb: verb})
		if err != nil {
			return err
		}
		t := cli.Table{Header: []string{"USER", "ENABLED", "PASSWORD", "RULES"}}
		for _, u := range answer.Users {
			t.Add(u.Name, !u.Disabled, u.HasPassword, strings.Trim(fmt.Sprint(u.Rules), "[]"))
		}
		return a.Show(append([]access.User{}, answer.Users...), &t)
	}}
}

// administer carries out a change. A token that comes of it is all that standard output gets.
func (a *app) administer(ctx context.Context, q access.Request) error {
	answer, err := a.Administer(ctx, q)
	switch {
	case err != nil:
		return err
	case a.Flags.Output == cli.OutputJSON:
		return a.JSON(answer)
	case answer.Secret != "":
		a.Notef("token for %s, shown only once:", q.Name)
		fmt.Fprintln(a.Out, answer.Secret)
	}
	return nil
}

// newPassword reads a line of standard input, which a terminal does not show.
func (a *app) newPassword() (*string, error) {
	var line []byte
	var err error
	if f, ok := a.In.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		a.Notef("new password:")
		line, err = term.ReadPassword(int(f.Fd()))
	} else {
		line, _, err = bufio.NewReader(a.In).ReadLine()
	}
	if err != nil || len(line) == 0 {
		return nil, cli.Usagef("standard input has no password")
	}
	return new(string(line)), nil
}
