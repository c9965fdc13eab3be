package web

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// A member of a standby site has no grid, and writes the same four in package serve.
var (
	descSitePrimary    = prometheus.NewDesc("spacegrid_site_primary", "1 if this member's site is the primary, and serves.", []string{"site"}, nil)
	descSiteGeneration = prometheus.NewDesc("spacegrid_site_generation", "Generation that this member knows; each promotion adds one.", []string{"site"}, nil)
	descSiteStored     = prometheus.NewDesc("spacegrid_site_stored_lag_seconds", "Age of the oldest write that a failover may lose.", []string{"site"}, nil)
	descSiteApplied    = prometheus.NewDesc("spacegrid_site_applied_lag_seconds", "Age of the state of a standby site.", []string{"site"}, nil)
)

// collectSite publishes the role of the grid's site, which may be nil, and the lags.
func collectSite(s *overview.Site, gauge func(*prometheus.Desc, float64, ...string)) {
	if s == nil {
		return
	}
	gauge(descSitePrimary, oneIf(s.Sealed == ""), s.Name)
	gauge(descSiteGeneration, float64(s.Generation), s.Name)
	if s.StoredLagSeconds != nil {
		gauge(descSiteStored, *s.StoredLagSeconds, s.Name)
	}
	for _, standby := range s.Standbys {
		if standby.AppliedLagSeconds != nil {
			gauge(descSiteApplied, *standby.AppliedLagSeconds, standby.Name)
		}
	}
}
