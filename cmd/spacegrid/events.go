package main

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

func (a *app) eventsCommand() *cobra.Command {
	var member, level string
	levels := []string{"info", "warn", "error"}
	c := &cobra.Command{
		Use:   "events",
		Short: "Show recent log lines of all members, and when alarms were raised and cleared",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			least := slices.Index(levels, level)
			if least < 0 {
				return cli.Usagef("unknown level %q: info, warn or error", level)
			}
			var events []overview.Event
			if err := a.inquire(c.Context(), "events", &events); err != nil {
				return err
			}
			events = slices.DeleteFunc(events, func(e overview.Event) bool {
				return member != "" && e.Member != member || slices.Index(levels, e.Level) < least
			})
			t := &cli.Table{Header: []string{"TIME", "LEVEL", "MEMBER", "EVENT"}}
			for _, e := range events {
				if e.Alarm != "" {
					e.Says = e.Alarm + ": " + e.Says
				}
				t.Add(e.At.Format(time.RFC3339), e.Level, cmp.Or(e.Member, "-"), strings.TrimSpace(e.Says+" "+e.Detail))
			}
			return a.Show(events, t)
		},
	}
	c.Flags().StringVar(&member, "member", "", "show only this member's events")
	c.Flags().StringVar(&level, "level", "info", "minimum level: info, warn or error")
	return c
}
