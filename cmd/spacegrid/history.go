package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/history"
	"github.com/spacegrid/spacegrid/internal/service/dispatch/httproute"
)

func (a *app) historyCommand() *cobra.Command {
	var requestID, route, login string
	c := &cobra.Command{
		Use: "history {SPACE KEY | --request ID}", Short: "Tell what has become of one entry or request", Args: cobra.MaximumNArgs(2),
		Long: `Shows what was called, what it wrote, its timers and jobs, and whether the tables have it, wait
for it or have refused it. Calls and changes come from the changelog, which keeps about ten
minutes. The output ends with what is not known.`,
		Example: `  spacegrid history orders 480
  spacegrid history --request 7f3c2a
  spacegrid history --request 7f3c2a --route 'POST /holds' --login ann@example.com`,
		RunE: func(c *cobra.Command, args []string) error {
			if requestID == "" && len(args) != 2 || requestID != "" && len(args) != 0 {
				return cli.Usagef("give a space and a key, or --request")
			}
			switch {
			case route != "" && requestID == "", login != "" && route == "":
				return cli.Usagef("--route needs --request, and --login needs --route")
			case route != "":
				requestID = httproute.RequestID(route, login, requestID)
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) (err error) {
				var story *history.Story
				if requestID != "" {
					story, err = history.OfRequest(ctx, g, requestID)
				} else {
					story, err = history.OfEntry(ctx, g, args[0], []byte(args[1]))
				}
				if err != nil {
					return err
				}
				return a.showStory(story)
			})
		},
	}
	c.Flags().StringVar(&requestID, "request", "", "the id that the call was sent with, such as its Idempotency-Key")
	c.Flags().StringVar(&route, "route", "", "the pattern of the typed route that the key was sent to, as the unit declares it")
	c.Flags().StringVar(&login, "login", "", "the user that the route's login has returned, if any")
	return c
}

func (a *app) showStory(s *history.Story) error {
	if a.Flags.Output == cli.OutputJSON {
		return a.JSON(s)
	}
	events := &cli.Table{Header: []string{"TIME", "EVENT", "SPACE", "KEY", "DETAIL"}}
	for _, e := range s.Events {
		events.Add(timeCell(e.At), e.What, cmp.Or(e.Space, "-"), cmp.Or(e.Key, "-"), cmp.Or(e.Detail, "-"))
	}
	jobs := &cli.Table{Header: []string{"QUEUE", "KEY", "STATE", "RELATED BY", "DETAIL"}}
	for _, j := range s.Jobs {
		related := "transaction"
		if j.SameKey {
			related = "key"
		}
		jobs.Add(j.Queue, j.Key, j.State, related, cmp.Or(j.Detail, "-"))
	}
	fmt.Fprintf(a.Out, "%s: %s\n", s.State, cli.Quoted(s.Why))
	for _, table := range []*cli.Table{events, jobs} {
		if table.Len() == 0 {
			continue
		}
		fmt.Fprintln(a.Out)
		if err := a.Show(nil, table); err != nil {
			return err
		}
	}
	for i, end := range s.Ends {
		if i == 0 {
			fmt.Fprintln(a.Out)
		}
		fmt.Fprintln(a.Out, cli.Quoted(end))
	}
	return nil
}
