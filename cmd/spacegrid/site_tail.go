package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/admin/tail"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// comparedSite is a grid with the repository of its site.
type comparedSite struct {
	grid       *grid.Grid
	def        schedule.Definition
	repository *repo.Repository
	temp       string
}

// siteComparison completes a subcommand that compares a grid with its repository.
func (a *app) siteComparison(c *cobra.Command, run func(context.Context, *comparedSite) error) *cobra.Command {
	from := c.Flags().String("from", "", "URL of the repository, if this machine reaches it by another than the members do")
	temp := c.Flags().String("temp-dir", "", "directory with room for two copies of the grid (default: the system's)")
	c.Args = cobra.NoArgs
	c.RunE = func(c *cobra.Command, _ []string) error {
		g, err := a.Dial(c.Context())
		if err != nil {
			return err
		}
		defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
		s := comparedSite{grid: g, temp: *temp}
		asking, cancel := context.WithTimeout(c.Context(), a.Flags.Timeout)
		defer cancel()
		if s.def, err = (manage.Sites{Grid: g}).Definition(asking); err != nil {
			return err
		}
		if s.repository, err = a.siteRepository(asking, cmp.Or(*from, s.def.To)); err != nil {
			return err
		}
		return run(c.Context(), &s)
	}
	return c
}

func (a *app) siteTailCommand() *cobra.Command {
	return a.siteComparison(&cobra.Command{
		Use:   "tail",
		Short: "At the old primary: print what the new one never got",
		Long: `Compare the sealed old primary with the repository at the fork, and print a line of JSON for
each difference: first the revocations, then other changes of users, settings and spaces,
and then the entries, each with its version and value at the fork and its lost value.
The grid is not changed. When the output is complete, the repository notes that the tail is
saved, which spacegrid site rejoin asks for. --timeout does not limit the comparison.`,
		Example: `  spacegrid site tail >lost.jsonl`,
	}, a.saveTail)
}

func (a *app) saveTail(ctx context.Context, s *comparedSite) error {
	head, err := s.repository.Head(ctx)
	if err != nil {
		return err
	}
	ended, ok := head.Primary.Ending(s.def.Generation)
	switch own := engine.Router(s.grid).State().Cluster.String(); {
	case head.Cluster != own:
		return cli.Usagef("%s has no backup of this grid (check --from)", s.repository.Place)
	case head.Primary.Generation <= s.def.Generation:
		return cli.Usagef("site %s is the primary, so it has no tail (name the members of the old primary with --addr)", s.def.Site)
	case !ok:
		return fmt.Errorf("%s no longer records how generation %d ended (save the site with spacegrid store snapshot --cluster)", s.repository.Place, s.def.Generation)
	}
	if err := a.awaitReplaced(ctx, s); err != nil {
		return err
	}
	counts, err := tail.Save(ctx, a.Out, s.grid, s.repository, ended, s.temp)
	if err == nil {
		err = syncRegular(a.Out)
	}
	if err != nil {
		return fmt.Errorf("%w; the output is incomplete (repeat the command)", err)
	}
	a.Notef("the tail of %s after %s: %d entries, %d new spaces, and %d entries that are only listed",
		s.def.Site, ended.Fork.At.UTC().Format(repo.TimeFormat), counts.Entries, counts.Spaces, counts.Skipped)
	if counts.Revoked > 0 {
		a.Notef("warning: the failover has undone %d revocations; they follow the first line, and must be repeated at the new primary", counts.Revoked)
	}
	if err := s.repository.NoteTail(ctx, ended.Tail(), repo.TailSaved); err != nil {
		return fmt.Errorf("%w; the output is complete, but site rejoin will not know that (repeat the command)", err)
	}
	return nil
}

// awaitReplaced gives a site that has just started the time --timeout to seal itself.
func (a *app) awaitReplaced(ctx context.Context, s *comparedSite) error {
	ctx, cancel := context.WithTimeout(ctx, a.Flags.Timeout)
	defer cancel()
	for def := s.def; def.Seal.Phase != seal.Replaced; {
		if !cli.Sleep(ctx, promotionPoll) {
			return fmt.Errorf("site %s has not found out that it was replaced, so its tail may still grow (let its members reach the storage, and repeat the command)", s.def.Site)
		}
		def, _ = manage.Sites{Grid: s.grid}.Definition(ctx) // after an error it is asked again
	}
	return nil
}

// syncRegular makes output durable if it goes to a regular file.
func syncRegular(out any) error {
	if file, ok := out.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			return file.Sync()
		}
	}
	return nil
}

func (a *app) siteRecoverCommand() *cobra.Command {
	r := tail.Recovery{Conflict: a.showConflict, ByHand: a.noteByHand}
	c := &cobra.Command{
		Use:   "recover FILE",
		Short: "At the new primary: write the entries of a tail",
		Long: `Write the entries that spacegrid site tail has printed, where they still have the version of
the fork, and create the spaces that are missing. Any other entry is a conflict. A tail is a
net effect and not transactions, so with one conflict nothing is written, and the exit
status is 5. Users, settings, locks and the grid's own records are never written.

After an interruption, repeat the command with the same file: it continues where it stopped.
--timeout applies only to connecting.`,
		Example: `  spacegrid site recover lost.jsonl --dry-run
  spacegrid site recover lost.jsonl`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			file, err := os.Open(args[0])
			if err != nil {
				return err
			}
			defer file.Close()
			if r.Grid, err = a.Dial(c.Context()); err != nil {
				return err
			}
			defer func() { _ = r.Grid.Close() }() // a remote handle: nothing is lost with it
			outcome, err := r.Run(c.Context(), file)
			conflicts := errors.Is(err, tail.ErrConflicts)
			if err != nil && !conflicts {
				return err
			}
			t := &cli.Table{Header: []string{"WRITTEN", "CONFLICTS", "EARLIER", "SKIPPED"}}
			if t.Add(outcome.Written, outcome.Conflicts, outcome.Earlier, outcome.Skipped); r.DryRun {
				t.Header[0] = "TO WRITE"
			}
			if failed := a.Show(outcome, t); failed != nil || !conflicts {
				return failed
			}
			a.Notef("error: %s", err)
			return cli.Exit(cli.ExitConflict)
		},
	}
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "list the conflicts, and write nothing")
	c.Flags().BoolVar(&r.SkipConflicts, "skip-conflicts", false, "write the entries that have no conflict, even if that leaves a part of a transaction")
	return c
}

func (a *app) showConflict(c tail.Conflict) error {
	if a.Flags.Output == cli.OutputJSON {
		return a.JSON(struct {
			Conflict tail.Conflict `json:"conflict"`
		}{c})
	}
	_, err := fmt.Fprintf(a.Out, "conflict in line %d: %s %s: %s\n", c.Line, cli.Quoted(c.Space), cli.Quoted(string(c.Key)), c.Reason)
	return err
}

func (a *app) noteByHand(l *tail.Line) {
	user := func(c *tail.UserChange) string {
		return strings.TrimSpace(fmt.Sprintf("user %s: %s %s%s", c.User, c.What, c.Rule, c.Token))
	}
	switch {
	case l.Revoked != nil:
		a.Notef("warning: repeat this revocation by hand: %s", cli.Printable(user(l.Revoked)))
	case l.Granted != nil:
		a.Notef("repeat by hand: %s", cli.Printable(user(l.Granted)))
	case l.Setting != nil:
		a.Notef("repeat by hand: %s", cli.Printable(l.Setting.Name+" was "+string(l.Setting.Change)))
	case l.Space != nil:
		a.Notef("repeat by hand: space %s", cli.Printable(l.Space.Name+" was "+string(l.Space.Change)))
	}
}

func (a *app) siteVerifyCommand() *cobra.Command {
	return a.siteComparison(&cobra.Command{
		Use:   "verify",
		Short: "At the primary: compare every entry with what a standby gets",
		Long: `Take a snapshot of the primary, build the state at the same changes from the repository as a
standby does, and compare the versions, values, leases and elements of all entries. Writes go
on meanwhile. Exit with status 1 if anything differs. --timeout applies only to connecting.`,
	}, a.verifySite)
}

func (a *app) verifySite(ctx context.Context, s *comparedSite) error {
	if s.def.Seal.Phase == seal.Replaced {
		return cli.Usagef("site %s has been replaced (name the members of the primary with --addr, or see spacegrid site tail)", s.def.Site)
	}
	spaces, err := tail.Verify(ctx, s.grid, s.repository, s.temp)
	if err != nil {
		return err
	}
	t, different := &cli.Table{Header: []string{"SPACE", "ENTRIES", "DIFFERENT"}}, 0
	for _, v := range spaces {
		t.Add(v.Space, v.Entries, v.Different)
		if different += v.Different; v.Different > 0 {
			a.Notef("error: space %s differs, for example at %q", v.Space, v.Examples)
		}
	}
	if err := a.Show(spaces, t); err != nil || different == 0 {
		return err
	}
	a.Notef("  a standby would not have the primary's state; run spacegrid backup now %s, restart the standby's members, and report this as a bug", s.def.Name)
	return cli.Exit(cli.ExitError)
}
