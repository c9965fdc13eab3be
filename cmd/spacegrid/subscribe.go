package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
)

// messageView is a message as JSON shows it.
type messageView struct {
	Channel shownKey `json:"channel"`
	Pattern shownKey `json:"pattern,omitempty"`
	Payload shownKey `json:"payload"`
}

func (a *app) subscribeCommand() *cobra.Command {
	var o grid.SubscribeOptions
	var limit int
	c := &cobra.Command{
		Use:   "subscribe CHANNEL…",
		Short: "Print the messages of channels as they are published",
		Long: `Subscribe prints the messages that are published to some channels from now on. It fails if
it may have missed one, for example because its member has stopped.`,
		Example: `  spacegrid subscribe news
  spacegrid subscribe --pattern 'orders.*' -o json`,
		Args: func(_ *cobra.Command, args []string) error {
			if o.Channels = args; len(args)+len(o.Patterns) == 0 {
				return cli.Usagef("name a channel, or give --pattern")
			}
			return nil
		},
		RunE: func(c *cobra.Command, _ []string) error {
			g, err := a.Dial(c.Context())
			if err != nil {
				return err
			}
			defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
			sub, err := g.Subscribe(c.Context(), o)
			if err != nil {
				return err
			}
			a.Notef("subscribed; waiting for messages")
			return a.printMessages(c.Context(), sub, limit)
		},
	}
	c.Flags().StringArrayVar(&o.Patterns, "pattern", nil, "subscribe to the channels that match a `GLOB`; may be repeated")
	c.Flags().IntVar(&limit, "limit", 0, "exit after this many messages; 0 runs until interrupted")
	return c
}

func (a *app) printMessages(ctx context.Context, sub *grid.Subscription, limit int) error {
	n := 0
	for m, err := range sub.Messages(ctx) {
		switch v := (messageView{shownKey(m.Channel), shownKey(m.Pattern), shownKey(m.Payload)}); {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // an interrupt is the usual end
		case err != nil:
		case a.Flags.Output == cli.OutputJSON:
			err = a.JSON(v)
		default:
			_, err = fmt.Fprintf(a.Out, "%-24s %s\n", v.Channel, v.Payload)
		}
		if n++; err != nil || n == limit {
			return err
		}
	}
	return nil
}
