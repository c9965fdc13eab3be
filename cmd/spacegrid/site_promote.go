package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/site"
)

const (
	// promotionWait is how long promote waits for the new primary by default. Its members load their whole stores.
	promotionWait = 10 * time.Minute
	// promotionPoll is how often it looks.
	promotionPoll = 200 * time.Millisecond
)

// promotionView is the outcome of site promote. Its fields are for scripts too.
type promotionView struct {
	Site       string `json:"site"`
	Generation uint64 `json:"generation"`
	// Until is a time before which the site has every acknowledged write.
	Until    time.Time `json:"until"`
	Promoted bool      `json:"promoted"`
}

// promoteFlags are the flags of site promote.
type promoteFlags struct {
	yes, force bool
	generation uint64
	wait       time.Duration
}

func (a *app) sitePromoteCommand() *cobra.Command {
	var f promoteFlags
	c := &cobra.Command{
		Use:   "promote SITE --from URL",
		Short: "Make a standby the primary, because the primary is gone; needs no grid",
		Long: `Without --yes it shows the time that the site would reach, and changes nothing. Writes after
that time stay at the old primary, which is sealed as soon as it reaches the storage.
Sinks and readers are paused at the new one. If the primary still works, use site switch.

The command can be repeated. The exit status is 5 if nothing was changed: without --yes,
if something blocks the promotion, or if another promotion came first.`,
		Args: siteArg,
	}
	c.Flags().BoolVar(&f.yes, "yes", false, "promote the site")
	c.Flags().BoolVar(&f.force, "force", false, "promote it although site status shows something that blocks it")
	c.Flags().Uint64Var(&f.generation, "generation", 0, "promote only if the primary is still in this generation (default: the current one)")
	c.Flags().DurationVar(&f.wait, "wait", promotionWait, "how long to wait until the site serves; 0 does not wait")
	return backupReader(c, func(ctx context.Context, r *repo.Repository, args []string) error {
		head, err := a.promote(ctx, r, args[0], &f)
		if err != nil {
			return err
		}
		return a.awaitPromoted(ctx, r, &head.Primary, f.wait)
	})
}

// promote checks, asks and promotes. It fails unless the site is the primary afterwards.
func (a *app) promote(ctx context.Context, r *repo.Repository, name string, f *promoteFlags) (head repo.Head, err error) {
	ctx, cancel := context.WithTimeout(ctx, a.Flags.Timeout)
	defer cancel()
	status, err := site.Read(ctx, r, time.Now)
	if err != nil {
		return head, err
	}
	if status.Primary != name {
		if err := a.confirmPromotion(status, name, f); err != nil {
			return head, err
		}
	}
	head, err = r.Promote(ctx, name, cmp.Or(f.generation, status.Generation))
	if _, lost := errors.AsType[*repo.ReplacedError](err); lost {
		return head, &space.Error{Code: space.CodeConflict, Detail: err.Error() + "; nothing was changed", Hint: "spacegrid site status shows the sites"}
	}
	if errors.Is(err, repo.ErrRemoved) {
		return head, &space.Error{Code: space.CodeConflict, Detail: err.Error() + "; nothing was changed"}
	}
	if err != nil {
		return head, fmt.Errorf("the promotion may have taken effect, so repeat it: %w", err)
	}
	p := &head.Primary
	// This is no repetition, but the wrong name, if the site was never promoted or has fallen silent since.
	if status.Primary == name && (p.Promotion.From == "" || head.Begun() && status.StoredLagSeconds > site.BehindAfter.Seconds()) {
		return head, &space.Error{
			Code: space.CodeConflict, Hint: "to fail over, name a standby; spacegrid site status shows them",
			Detail: fmt.Sprintf("site %s is the primary already, and last stored its writes %s ago; nothing was changed", name, formatLag(status.StoredLagSeconds)),
		}
	}
	return head, a.showPromotion(&promotionView{Site: name, Generation: p.Generation, Until: cmp.Or(p.Promotion.Until, p.Until), Promoted: true})
}

func (a *app) confirmPromotion(status *site.Status, name string, f *promoteFlags) error {
	if blocks := status.BlocksPromotion(name); len(blocks) > 0 && !f.force {
		return &space.Error{
			Code: space.CodeConflict, Detail: fmt.Sprintf("site %s is not promoted: %s", name, strings.Join(blocks, "; ")),
			Hint: "fix that, or repeat with --force: the primary is then sealed although this site may not start",
		}
	}
	if f.yes {
		return nil
	}
	if err := a.showPromotion(&promotionView{Site: name, Generation: status.Generation + 1, Until: status.Until}); err != nil {
		return err
	}
	a.Notef("site %s would lose what site %s has acknowledged in the last %s", name, status.Primary, formatLag(status.StoredLagSeconds))
	if status.StoredLagSeconds < site.BehindAfter.Seconds() {
		a.Notef("site %s may still be running; if so, spacegrid site switch %s loses nothing", status.Primary, name)
	}
	a.Notef("nothing was changed: repeat with --yes to promote")
	return cli.Exit(cli.ExitConflict)
}

func (a *app) showPromotion(v *promotionView) error {
	t := &cli.Table{Header: []string{"SITE", "GENERATION", "HAS ALL WRITES BEFORE"}}
	t.Add(v.Site, v.Generation, v.Until.UTC().Format(repo.TimeFormat))
	return a.Show(v, t)
}

// awaitPromoted waits for the first mark of a new primary, which it writes once all its partitions have leaders.
func (a *app) awaitPromoted(ctx context.Context, r *repo.Repository, p *repo.Primary, wait time.Duration) error {
	if wait <= 0 {
		return nil
	}
	if p.Promotion.Wait > 0 {
		a.Notef("site %s starts once the --max-lag of %s has passed", p.Site, p.Promotion.Wait)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		switch head, err := r.Head(ctx); {
		case err != nil, head.Number < p.Promotion.Fork.Head:
		case head.Primary.Generation < p.Generation:
			return fmt.Errorf("site %s has overwritten the promotion of site %s, because the storage has no atomic conditional put; both may serve "+
				"(stop the members of site %[1]s, and then see spacegrid site status)", head.Primary.Site, p.Site)
		case head.Primary.Generation > p.Generation, head.Primary.Site != p.Site:
			return &space.Error{Code: space.CodeConflict, Detail: (&repo.ReplacedError{By: head.Primary}).Error(), Hint: "spacegrid site status shows the sites"}
		case head.Number > p.Promotion.Fork.Head && (head.Mark != nil || head.Begun()):
			a.Notef("site %s is the primary, and serves", p.Site)
			return nil
		}
		if !cli.Sleep(ctx, promotionPoll) {
			return fmt.Errorf("site %s is promoted, but does not serve yet (read the logs of its members): %w", p.Site, ctx.Err())
		}
	}
}
