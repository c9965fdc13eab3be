package processingunit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// endedViews holds why views of a unit are not open, by space. The zero value has none.
type endedViews struct {
	mu  sync.Mutex
	why map[string]error
}

// set records the state of a view, which is open if err is nil. It reports whether the view has ended or returned.
func (e *endedViews) set(name string, err error) (changed bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	changed = (e.why[name] == nil) != (err == nil)
	if delete(e.why, name); err != nil {
		if e.why == nil {
			e.why = map[string]error{}
		}
		e.why[name] = fmt.Errorf("the view of space %q is not open: %w", name, err)
	}
	return changed
}

// first returns why the first view, by name, is not open, or nil if all are.
func (e *endedViews) first() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.why) == 0 {
		return nil
	}
	return e.why[slices.Min(slices.Collect(maps.Keys(e.why)))]
}

// openingView notes that the deployment waits for a view, and returns the context with which to open it so that it is
// opened again after it has ended.
func (u *Unit) openingView(ctx context.Context, g *grid.Grid, name string) context.Context {
	engine.Host(g).Deployments.Step(u.name, fmt.Sprintf("it loads the view of space %q", name))
	u.endedViews.set(name, nil) // an earlier deployment may have failed
	log := cmp.Or(u.config.Logger, engine.Host(g).Logger(), slog.New(slog.DiscardHandler)).With("unit", u.name, "space", name)
	return hosting.WithReopening(ctx, func(err error) {
		switch changed := u.endedViews.set(name, err); {
		case changed && err != nil:
			log.Warn("a view has ended, so the unit is not ready until it is open again", "error", err)
		case changed:
			log.Info("the view is open again")
		}
	})
}

// keepLocalView opens the view of a table with LocalReads. The unit works without it, so a failure is only logged.
func (u *Unit) keepLocalView(ctx context.Context, g *grid.Grid, name string) {
	u.mu.Lock()
	hasDatabase := u.tables.presence != nil
	u.mu.Unlock()
	if !hasDatabase {
		return
	}
	engine.Host(g).Deployments.Step(u.name, fmt.Sprintf("it loads the view of space %q", name))
	log := cmp.Or(u.config.Logger, engine.Host(g).Logger(), slog.New(slog.DiscardHandler)).With("unit", u.name, "space", name)
	failing := false
	stop := engine.Host(g).KeepLocalView(ctx, name, func(err error) {
		switch {
		case err != nil && !failing:
			log.Warn("a table with LocalReads has no view, so transactions validate their reads of it", "error", err)
		case err == nil && failing:
			log.Info("a table with LocalReads has its view again")
		}
		failing = err != nil
	})
	u.mu.Lock()
	defer u.mu.Unlock()
	u.tables.localViews = append(u.tables.localViews, stop)
}

// explainDeniedView names the missing space, if that is why a view was denied. The rules of a worker let it read the space,
// but not create it, and the refusal would advise granting that.
func explainDeniedView(ctx context.Context, g *grid.Grid, name string, err error) error {
	if !errors.Is(err, grid.ErrDenied) {
		return err
	}
	if _, missing := g.Describe(ctx, name); errors.Is(missing, grid.ErrNoSpace) {
		return fmt.Errorf("space %q for a view does not exist, and this worker may not create it (create it, or update with --members-first): %w", name, grid.ErrDenied)
	}
	return err
}
