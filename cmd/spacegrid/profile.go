package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/status/profile"
)

func (a *app) profileCommand() *cobra.Command {
	var kind, file string
	var seconds int
	c := &cobra.Command{
		Use: "profile MEMBER", Short: "Save a Go profile of a member, for go tool pprof", Args: cobra.ExactArgs(1),
		Example: `  spacegrid member profile m1 --seconds 30
  spacegrid member profile m2 --kind heap --file heap.pprof`,
		RunE: func(c *cobra.Command, args []string) error {
			q, err := profile.Parse(kind, strconv.Itoa(seconds))
			if err != nil {
				return err
			}
			if file == "" {
				file = fmt.Sprintf("%s-%s.pprof", args[0], q.Kind)
			}
			return a.WithGrid(c.Context(), func(_ context.Context, g *grid.Grid) error {
				ctx, cancel := context.WithTimeout(c.Context(), q.Duration()+a.Flags.Timeout)
				defer cancel()
				b, err := fetchProfile(ctx, g, args[0], q)
				if err != nil {
					return err
				}
				if err := os.WriteFile(file, b, 0o600); err != nil {
					return fmt.Errorf("the profile was taken but not saved (choose another --file): %w", err)
				}
				a.Notef("saved; read it with: go tool pprof -top %s", file)
				return nil
			})
		},
	}
	c.Flags().StringVar(&kind, "kind", string(profile.CPU), "cpu, heap, goroutine, mutex or block")
	c.Flags().IntVar(&seconds, "seconds", 0, fmt.Sprintf("how long to sample cpu, mutex or block, at most %d (default %d)", profile.MaxSeconds, profile.DefaultSeconds))
	c.Flags().StringVar(&file, "file", "", "where to save it (default MEMBER-KIND.pprof)")
	return c
}

// fetchProfile asks through the member port, so it needs no HTTP port and works with every kind of login.
func fetchProfile(ctx context.Context, g *grid.Grid, member string, q profile.Request) (b []byte, err error) {
	if _, ok := engine.Router(g).State().Member(grid.MemberID(member)); !ok {
		return nil, manage.NoMember(member)
	}
	answer, err := g.Inspect(ctx, grid.MemberID(member), q.Topic())
	switch {
	case errors.Is(err, space.ErrInvalid):
		return nil, fmt.Errorf("member %s runs an earlier release, which has no profiles (spacegrid upgrade status)", member)
	case err != nil:
		return nil, err
	}
	err = json.Unmarshal(answer, &b)
	return b, err
}
