package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

func (a *app) publishCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "publish CHANNEL MESSAGE",
		Short: "Send a message to the subscribers of a channel",
		Long: `Publish sends a message to the current subscribers of a channel, on all members, and prints
how many got it. The message is not stored. With - as MESSAGE, it is read from standard input.`,
		Example: `  spacegrid publish news 'doors open at eight'`,
		Args:    cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) (err error) {
			payload := []byte(args[1])
			if args[1] == "-" { // one byte more than the limit, so that Publish refuses it
				if payload, err = io.ReadAll(io.LimitReader(a.In, pubsub.MaxPayloadBytes+1)); err != nil {
					return err
				}
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				receivers, err := g.Publish(ctx, args[0], payload)
				switch {
				case err != nil:
				case a.Flags.Output == cli.OutputJSON:
					err = a.JSON(map[string]int{"receivers": receivers})
				default:
					_, err = fmt.Fprintf(a.Out, "receivers: %d\n", receivers)
				}
				return err
			})
		},
	}
}
