package apply

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/location"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/encoding/yamlfile"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// backupSpec is a backup as the file declares it. The keys are the flags of backup add. Applying a
// file never resumes a backup, so a restored grid does not write to the original's storage.
type backupSpec struct {
	yamlfile.Entry
	given keySet
	def   schedule.Definition // zero in what the file leaves out
}

func parseBackup(e yamlfile.Entry) (_ *backupSpec, err error) {
	s := &backupSpec{Entry: e, def: schedule.Definition{Name: e.Key}}
	s.given, err = decode(e, decoders{
		"to":       value(&s.def.To, func(url string) (string, error) { return url, location.Check(url) }),
		"every":    value(&s.def.Every, schedule.ParseDuration),
		"keep":     value(&s.def.Keep, schedule.ParseDuration),
		"interval": value(&s.def.Interval, schedule.ParseDuration),
		"site":     value(&s.def.Site, func(name string) (string, error) { return name, schedule.CheckSite(name) }),
		"max-lag":  value(&s.def.MaxLag, time.ParseDuration),
	})
	if err == nil && !s.given["to"] {
		err = e.Errorf("a backup needs the key to, with the URL of its storage")
	}
	return s, err
}

func (p *planner) backups(ctx context.Context, f *File) error {
	if !f.sections["backups"] {
		return nil
	}
	client := manage.Backups{Grid: p.Grid}
	have, err := client.Status(ctx)
	if err != nil {
		return err
	}
	// Backups are dropped first, so that a renamed one can keep its storage.
	count := len(f.backups)
	for _, b := range have {
		switch {
		case slices.ContainsFunc(f.backups, func(s *backupSpec) bool { return s.Key == b.Name }):
		case p.drops("backup " + b.Name):
			p.steps = append(p.steps, step{Change{Action: Drop, Kind: "backup", Name: b.Name}, func(ctx context.Context) error { return client.Remove(ctx, b.Name) }})
		default:
			count++
		}
	}
	if count > schedule.MaxBackups {
		return conflictf("a grid has at most %d backups, and this one would have %d", schedule.MaxBackups, count)
	}
	for _, s := range f.backups {
		var old schedule.Definition
		if i := slices.IndexFunc(have, func(b schedule.Status) bool { return b.Name == s.Key }); i >= 0 {
			old = have[i].Definition
		}
		if err := p.backup(s, old); err != nil {
			return s.Errorf("%w", err)
		}
	}
	return nil
}

// backup plans one backup. have is zero if the grid has none of that name.
func (p *planner) backup(s *backupSpec, have schedule.Definition) error {
	if level := p.trial.State().Level; level < space.LevelOperations {
		return schedule.LevelError(level)
	}
	want := s.def
	want.Every, want.Keep, want.Interval = cmp.Or(want.Every, have.Every), cmp.Or(want.Keep, have.Keep), cmp.Or(want.Interval, have.Interval)
	want.Site = cmp.Or(have.Site, want.Site) // only a promotion changes it
	if !s.given["max-lag"] {
		want.MaxLag = have.MaxLag
	}
	if err := want.Complete(); err != nil {
		return &space.Error{Code: space.CodeInvalid, Detail: err.Error()}
	}
	c := Change{Action: Create, Kind: "backup", Name: s.Key}
	if have.Name != "" {
		d := &diff{given: s.given}
		changed(d, "to", have.To, want.To)
		changed(d, "every", schedule.FormatDuration(have.Every), schedule.FormatDuration(want.Every))
		changed(d, "keep", schedule.FormatDuration(have.Keep), schedule.FormatDuration(want.Keep))
		changed(d, "interval", have.Interval, want.Interval)
		changed(d, "site", have.Site, want.Site)
		changed(d, "max-lag", have.MaxLag, want.MaxLag)
		if c.Action, c.Details = Alter, d.details; len(d.details) == 0 {
			return nil
		}
	}
	if err := p.need(access.Grant, ""); err != nil {
		return err
	}
	p.steps = append(p.steps, step{c, func(ctx context.Context) error { return manage.Backups{Grid: p.Grid}.Add(ctx, want) }})
	return nil
}
