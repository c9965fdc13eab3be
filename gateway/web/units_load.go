package web

import (
	"context"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// loadAnswer is the load signal of a unit. Need is left out without a declaration, because an autoscaler
// would take a zero for an order to stop all workers.
type loadAnswer struct {
	autoscale.Load
	*autoscale.Need
	Members   membersAnswer       `json:"members"`
	Missing   []string            `json:"missing"`
	List      []dispatch.Instance `json:"list"`
	Functions []dispatch.Function `json:"functions,omitempty"`
}

type membersAnswer struct {
	autoscale.MemberLoad
	autoscale.MemberNeed
}

func (s *Server) unitLoad(w http.ResponseWriter, r *http.Request) error {
	unit := r.PathValue("unit")
	signal, err := unitload.Read(r.Context(), s.grid, unit)
	if err != nil {
		return err
	}
	answer, err := s.loadAnswerOf(r.Context(), unit, &signal)
	switch {
	case err != nil:
		return err
	case answer.Need == nil && len(answer.List)+len(answer.Missing) == 0:
		p := problem(codeNotFound, "no instance has this unit, and it has no declaration")
		p.Hint = "Check the name, deploy the unit, or declare it with spacegrid unit apply."
		return p
	}
	return writeJSON(w, http.StatusOK, answer)
}

func (s *Server) loadAnswerOf(ctx context.Context, unit string, signal *unitload.Signal) (loadAnswer, error) {
	d, declared, err := unitload.Declaration(access.With(ctx, nil), s.grid, unit) // the right to monitor covers it
	a := loadAnswer{Load: signal.Load, Members: membersAnswer{signal.Members, d.MemberNeed(signal.Members)}, Missing: signal.Missing, List: signal.Instances}
	a.Functions = signal.Functions
	if declared {
		a.Need = new(d.Need(signal.Load, s.grid.Wall()))
	}
	return a, err
}

var (
	descLoadRunning   = prometheus.NewDesc("spacegrid_unit_load_running", "Calls of a unit's services, routes and methods for workers that run in the whole grid, as a mean over 3 s.", []string{"unit"}, nil)
	descLoadWaiting   = prometheus.NewDesc("spacegrid_unit_load_waiting", "Calls that wait for an instance, as a mean over 3 s.", []string{"unit"}, nil)
	descLoadRejected  = prometheus.NewDesc("spacegrid_unit_load_rejected", "Calls a second that found the queue full or waited too long.", []string{"unit"}, nil)
	descLoadCompleted = prometheus.NewDesc("spacegrid_unit_load_completed", "Calls, jobs and answers of waiting rooms a second that a unit completes.", []string{"unit"}, nil)
	descLoadCPU       = prometheus.NewDesc("spacegrid_unit_load_cpu", "Processor use of a unit's instances, each as a share of its limit, summed.", []string{"unit"}, nil)
	descLoadJobs      = prometheus.NewDesc("spacegrid_unit_load_jobs", "Jobs of a unit that are due or claimed.", []string{"unit"}, nil)
	descLoadInstances = prometheus.NewDesc("spacegrid_unit_load_instances", "Members and workers that have a unit.", []string{"unit"}, nil)
	descLoadNeed      = prometheus.NewDesc("spacegrid_unit_load_need", "Instances that the load of a declared unit calls for.", []string{"unit"}, nil)
	descLoadWorkers   = prometheus.NewDesc("spacegrid_unit_load_workers", "Workers that the load of a declared unit calls for, besides the members that have it.", []string{"unit"}, nil)
)

// collectLoads publishes what unitLoad says, on a member that has units or workers. Without a signal the
// series are absent.
func (s *Server) collectLoads(out chan<- prometheus.Metric) {
	if !engine.Host(s.grid).Dispatcher().HasUnits() {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, scrapeTimeout)
	defer cancel()
	signals, err := unitload.All(ctx, s.grid)
	if err != nil {
		return
	}
	for unit, signal := range signals {
		l := &signal.Load
		values := map[*prometheus.Desc]float64{
			descLoadRunning: l.Running, descLoadWaiting: l.Waiting, descLoadRejected: l.Rejected, descLoadCompleted: l.Completed,
			descLoadCPU: l.CPU, descLoadJobs: float64(l.Jobs), descLoadInstances: float64(l.Instances),
		}
		if a, _ := s.loadAnswerOf(ctx, unit, &signal); a.Need != nil { // after an error it is left out
			values[descLoadNeed], values[descLoadWorkers] = float64(a.Need.Need), float64(a.Need.Workers)
		}
		for desc, v := range values {
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, v, strings.ToValidUTF8(unit, "?"))
		}
	}
}
