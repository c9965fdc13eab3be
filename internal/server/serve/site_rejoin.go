package serve

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

const (
	// releasedEvery is how often a sealed member asks the repository whether it shall become a standby, and releasedTime limits
	// that question.
	releasedEvery = 500 * time.Millisecond
	releasedTime  = 3 * time.Second
)

// awaitPrimary blocks until the grid is ready, and its site serves. Units cannot be deployed before.
func awaitPrimary(ctx context.Context, g *grid.Grid) error {
	if err := g.Ready(ctx); err != nil || g.Node() == nil {
		return err
	}
	return g.Node().Monitor().Seal.Await(ctx)
}

// knownSiteOf returns what a member's control state says of its site.
func knownSiteOf(g *grid.Grid) knownSite {
	state := engine.Router(g).State()
	all := schedule.ParseSettings(state.Backups()).Backups
	i := schedule.WithSite(all)
	if i < 0 {
		return knownSite{}
	}
	return knownSite{Name: all[i].Site, URL: all[i].To, Data: repo.TailID{Cluster: state.Cluster.String(), Generation: all[i].Generation}}
}

// isReleased reports whether the data of a generation may be set aside. If the storage does not answer, it may not.
func isReleased(ctx context.Context, h *schedule.Hooks, known *knownSite) bool {
	if known.Data.Generation == 0 {
		return false
	}
	r, err := h.Open(known.URL)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, releasedTime)
	defer cancel()
	released, err := r.TailNoted(ctx, known.Data, repo.TailReleased)
	return err == nil && released
}

// untilReleased returns a context that also ends when the member shall become a standby. stop cancels it, and waits for the
// goroutine that watches the site.
func (p *Process) untilReleased(ctx context.Context, g *grid.Grid, log *slog.Logger) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	if g.Node() != nil {
		watching.Go(func() {
			defer cancel()
			p.site.released = p.watchSite(ctx, g, log)
		})
	}
	return ctx, func() {
		cancel()
		watching.Wait()
	}
}

// watchSite keeps siteFile current. It returns true when the site's data is released, and false when ctx ends.
func (p *Process) watchSite(ctx context.Context, g *grid.Grid, log *slog.Logger) bool {
	gate, h := &g.Node().Monitor().Seal, p.hostBackups(log)
	var known knownSite
	for {
		changed := gate.Changed()
		if now := knownSiteOf(g); now != known {
			known = now
			p.rememberSite(&known, log)
		}
		var again <-chan time.Time
		if gate.State().Refusal(seal.Request) != nil {
			switch {
			case !isReleased(ctx, &h, &known):
				again = time.After(releasedEvery)
			case p.Config.Dir != "":
				p.site.known = known
				return true
			default: // after a restart it would form an empty grid, and serve
				log.Warn("this member stays sealed, because a standby needs a data directory (start it with --dir, --site and --standby-of)")
			}
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
			return false
		}
	}
}

func (p *Process) rememberSite(known *knownSite, log *slog.Logger) {
	if name := p.site.name; name != "" && known.Name != "" && name != known.Name {
		log.Warn("--site is not the name that the grid has", "flag", name, "grid", known.Name)
	}
	if p.Config.Dir == "" {
		return
	}
	if err := known.write(p.Config.Dir); err != nil {
		log.Error("this member has not recorded its site, and needs --site and --standby-of to become a standby", "err", err)
	}
}

// restartAsStandby follows a run that has ended with err because the site's data was released.
func (p *Process) restartAsStandby(err error) error {
	if err != nil {
		p.notef("while stopping: %v", err)
	}
	if err := p.becomeStandby(); err != nil {
		return err
	}
	return restart()
}

// setAsideIfReleased is for a member that was down when its site became a standby, or died in between.
func (p *Process) setAsideIfReleased(ctx context.Context, log *slog.Logger) error {
	if !isReleased(ctx, new(p.hostBackups(log)), &p.site.known) {
		return nil
	}
	return p.becomeStandby()
}

func (p *Process) becomeStandby() error {
	p.notef("another site is the primary, and this member becomes a standby")
	if err := p.setAside(time.Now()); err != nil {
		return fmt.Errorf("set the old data aside: %w", err)
	}
	p.site.known.Data = repo.TailID{}
	return p.site.known.write(p.Config.Dir)
}
