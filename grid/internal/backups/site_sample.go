package backups

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/backup/site"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// reportsEvery is the interval at which a host reads the reports of the standby sites.
const reportsEvery = 2 * time.Second

// readReports keeps the reports of the standby sites until ctx ends. After an error the last ones stay, and age.
func (r *run) readReports(ctx context.Context) {
	for ok := true; ok; ok = backoff.Pause(ctx, reportsEvery) {
		repository, err := r.open(r.def.To)
		var reports []repo.Progress
		if err == nil {
			reports, err = repository.Reports(ctx)
		}
		if err == nil {
			r.update(func(p *progress) { p.reports = reports })
		}
	}
}

// lease answers DoLease.
func (r *run) lease() schedule.Lease {
	p := r.current()
	if p.markBegun.IsZero() {
		return schedule.Lease{}
	}
	return schedule.Lease{Generation: r.def.Generation, Age: time.Since(p.markBegun), MaxLag: r.def.MaxLag}
}

// sampleSite returns what this member knows of the sites, or nil if the grid has none.
func (m *Manager) sampleSite() *overview.Site {
	state := m.gate.State()
	def, ok := m.site()
	if state == nil || !ok {
		return nil
	}
	s := &overview.Site{Name: state.Name, Generation: state.Generation, Phase: state.Seal.Phase}
	if refusal := state.Refusal(seal.Request); refusal != nil {
		s.Sealed = refusal.Why
	}
	if r, here := m.runs.Load(def.Name); here && state.Seal.Phase != seal.Replaced {
		r.(*run).describeSites(s)
	}
	return s
}

// describeSites adds the lags, which only the host knows.
func (r *run) describeSites(into *overview.Site) {
	p := r.current()
	p.primary.Site = r.def.Site
	sites := site.Summarize(&p.primary, p.reports, r.Wall())
	switch {
	case !p.primary.Until.IsZero():
		into.StoredLagSeconds = &sites.StoredLagSeconds
		into.Behind = sites.StoredLagSeconds > site.BehindAfter.Seconds()
	case time.Since(r.started) > site.BehindAfter:
		into.Behind = true
	}
	for i := range sites.Sites {
		if s := &sites.Sites[i]; s.Role == site.RoleStandby {
			into.Standbys = append(into.Standbys, overview.Standby{Name: s.Name, Members: s.Members, AppliedLagSeconds: s.AppliedLagSeconds, Problem: s.Problem()})
		}
	}
}
