package main

import (
	"cmp"
	"context"
	"sync"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

func (a *app) membersCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "members",
		Short: "List the members of the cluster",
		Long: `List the members of the cluster. STATE is the membership state, which a member keeps
while it is away. GOSSIP shows whether the other members consider it alive; they detect
a dead member within a few seconds.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return a.WithGrid(c.Context(), a.members) },
	}
}

func (a *app) members(ctx context.Context, g *grid.Grid) error {
	type view struct {
		Name   string `json:"name"`
		State  string `json:"state"`
		Voter  bool   `json:"voter"`
		Peer   string `json:"peer"`
		RESP   string `json:"resp,omitempty"`
		HTTP   string `json:"http,omitempty"`
		Zone   string `json:"zone,omitempty"`
		Gossip string `json:"gossip"`
	}
	var views []view
	heard := gossipOf(ctx, g)
	t := &cli.Table{Header: []string{"NAME", "STATE", "VOTER", "MEMBERS", "REDIS", "HTTP", "ZONE", "GOSSIP"}}
	for _, m := range engine.Router(g).State().Members {
		gossip := cmp.Or(heard[string(m.ID)], "unknown")
		views = append(views, view{string(m.ID), m.State.String(), m.Voter, m.Peer, m.RESP, m.HTTP, m.Zone, gossip})
		t.Add(m.ID, m.State, m.Voter, m.Peer, m.RESP, m.HTTP, m.Zone, gossip)
	}
	return a.Show(views, t)
}

// gossipOf returns what the member that answers first has heard of each, by name.
func gossipOf(ctx context.Context, g *grid.Grid) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, askLate)
	defer cancel()
	heard := map[string]string{}
	var first sync.Once
	var asking sync.WaitGroup
	for _, m := range engine.Router(g).State().Members {
		asking.Go(func() {
			var all []struct {
				Name   string `json:"member"`
				Gossip string `json:"gossip"`
			}
			if ask(ctx, g, m.ID, "members", &all) != nil {
				return
			}
			first.Do(func() {
				cancel()
				for _, x := range all {
					heard[x.Name] = x.Gossip
				}
				heard[string(m.ID)] = "alive" // also one that does not gossip
			})
		})
	}
	asking.Wait()
	return heard
}
