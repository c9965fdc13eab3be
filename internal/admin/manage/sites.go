package manage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// Sites manages the role of a grid that has standby sites. Every method blocks for requests to members. One that changes something
// takes the right grant, can be repeated after any error, and fails with grid.ErrConflict if the state of the sites does not allow it.
type Sites struct{ Grid *grid.Grid }

// Definition returns the backup that the standby sites follow.
func (s Sites) Definition(ctx context.Context) (schedule.Definition, error) {
	all, err := Backups(s).Status(ctx)
	if err != nil {
		return schedule.Definition{}, err
	}
	for i := range all {
		if all[i].Site != "" {
			return all[i].Definition, nil
		}
	}
	return schedule.Definition{}, schedule.ErrNoSite
}

// Switch makes a standby the primary without losing a write, and blocks until the repository says so. That site then makes a cold
// start. Running jobs get the time drain to finish. If ctx ends first, the switch goes on.
func (s Sites) Switch(ctx context.Context, to string, drain time.Duration) error {
	var begun seal.Record
	answer, err := s.ask(ctx, &schedule.Request{Do: schedule.DoSwitch, Name: to, Site: schedule.SiteRequest{Drain: drain}})
	if err == nil {
		err = json.Unmarshal(answer, &begun)
	}
	if err != nil || begun.Phase == "" { // that site is this one
		return err
	}
	site, err := s.await(ctx, func(site *seal.Site) bool {
		return site.Name == to || site.Seal.Phase == "" || site.Seal.Phase == seal.Replaced || site.Seal.To != to
	})
	switch {
	case err != nil:
		return fmt.Errorf("the switch goes on (spacegrid site status shows the primary, and spacegrid site resume gives the switch up): %w", err)
	case site.Name == to:
		return nil
	case site.Seal.Phase == seal.Replaced:
		_, err = s.ask(ctx, &schedule.Request{Do: schedule.DoSwitch, Name: to}) // it refuses unless the promotion was this switch's
		if errors.Is(err, grid.ErrConflict) {
			return err
		}
		return nil
	}
	def, err := s.Definition(ctx)
	if err != nil {
		def.Seal.Reason = "its reason cannot be read: " + err.Error()
	}
	return &space.Error{Code: space.CodeConflict, Detail: "the switch was given up: " + def.Seal.Reason, Hint: "site " + site.Name + " is still the primary"}
}

// Resume gives a switch up, and blocks until the site serves. That takes a write to the storage, unless force is set. With force, a
// site also serves if it has not read the storage since it started, or has passed its MaxLag. Two sites may then be serving.
func (s Sites) Resume(ctx context.Context, force bool) error {
	q := &schedule.Request{Do: schedule.DoUnseal, Site: schedule.SiteRequest{Force: force}}
	if _, err := s.ask(ctx, q); err != nil {
		return err
	}
	site, err := s.await(ctx, func(site *seal.Site) bool { return site.Seal.Phase != seal.Abandoned })
	if err != nil {
		return fmt.Errorf("the site stays sealed until it has written to its storage (see spacegrid backup status, or repeat with --force): %w", err)
	}
	if site.Seal.Phase == seal.Replaced {
		return &space.Error{Code: space.CodeConflict, Detail: "it is too late: site " + site.Seal.To + " is the primary", Hint: "spacegrid site status shows the sites"}
	}
	return nil
}

// Rejoin has the members of a replaced site move their data aside and become a standby. It does not wait for that. Unless discard
// is set, it refuses while the writes that the new primary lacks have not been saved.
func (s Sites) Rejoin(ctx context.Context, discard bool) error {
	_, err := s.ask(ctx, &schedule.Request{Do: schedule.DoRejoin, Site: schedule.SiteRequest{Force: discard}})
	return err
}

// await polls the control state until its site satisfies done.
func (s Sites) await(ctx context.Context, done func(*seal.Site) bool) (seal.Site, error) {
	for {
		err := engine.Router(s.Grid).Agree(ctx)
		if site := seal.ParseSite(engine.Router(s.Grid).State().Backups()); err == nil && done(&site) {
			return site, nil
		}
		if !backoff.Pause(ctx, backupPoll) {
			return seal.Site{}, errors.Join(ctx.Err(), err)
		}
	}
}

func (s Sites) ask(ctx context.Context, q *schedule.Request) ([]byte, error) {
	if err := engine.Router(s.Grid).Agree(ctx); err != nil {
		return nil, err
	}
	if level := engine.Router(s.Grid).State().Level; level < schedule.LevelSites {
		return nil, schedule.SiteLevelError(level)
	}
	request, err := json.Marshal(q)
	if err != nil {
		return nil, fmt.Errorf("ask about a site: %w", err)
	}
	return operate(ctx, s.Grid, request)
}
