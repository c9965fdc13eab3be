package bench

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// The roles of processes that only [App] has.
const (
	roleLeader   = "leader"
	roleServer   = "server" // a peer's HTTP server
	roleDatabase = "database"
)

// AppResult is one workload on one side.
type AppResult struct {
	Workload string `json:"workload"`
	// Side has the number of members appended, as in spacegrid-6, if several were measured, or both numbers, as in spacegrid-3+2.
	Side string `json:"side"`
	// Members and Workers are 0 for a peer.
	Members int `json:"members"`
	Workers int `json:"workers"`
	// Runs are in the order of their turns.
	Runs []AppRun `json:"runs"`
	// PerSecond summarizes their rates. ServersCPU is the processor time of the members and workers, or of the peer's HTTP
	// server, and DatabaseCPU that of all PostgreSQL servers, in microseconds for each request.
	PerSecond   Spread `json:"per_second"`
	ServersCPU  Spread `json:"servers_cpu_us"`
	DatabaseCPU Spread `json:"database_cpu_us"`
	// Capacity is one second divided by the time of the busiest member or worker, which models a core for each process. For a
	// peer it is that of the HTTP server or of the busiest PostgreSQL server.
	Capacity Spread `json:"capacity_per_second"`
	// RelativeCapacity divides its median by that of the workload on the first size of grid. It is 0 for a peer.
	RelativeCapacity float64 `json:"relative_capacity"`
}

// AppRun is one run of an application.
type AppRun struct {
	// Requests counts those with a final response, and Refused those of them that the application turned down. Retries counts
	// the responses after which a request was repeated.
	Requests int64 `json:"requests"`
	Refused  int64 `json:"refused"`
	Retries  int64 `json:"retries"`
	// Seconds lasts from the first request until jobs, timers and the sink have drained. DrainSeconds is its part after the
	// last response.
	Seconds      float64 `json:"seconds"`
	DrainSeconds float64 `json:"drain_seconds"`
	// PerSecond is Requests by Seconds.
	PerSecond float64 `json:"per_second"`
	Latency   Latency `json:"latency_us"`
	// Processes has the roles leader, member, worker, server, database and caller, as they were when the run began.
	Processes []ProcessCost `json:"processes"`
	// OthersCores is how many cores programs that are no part of the run kept busy.
	OthersCores float64 `json:"others_cores"`
}

func (r *AppRun) rate() float64        { return r.PerSecond }
func (r *AppRun) serversCPU() float64  { return r.cpu(roleLeader, roleMember, roleWorker, roleServer) }
func (r *AppRun) databaseCPU() float64 { return r.cpu(roleDatabase) }

// capacity leaves out the database behind a grid, for which no request waits.
func (r *AppRun) capacity() float64 {
	roles := []string{roleLeader, roleMember, roleWorker}
	if r.cpu(roleServer) > 0 {
		roles = []string{roleServer, roleDatabase}
	}
	var busiest float64
	for _, p := range r.Processes {
		if slices.Contains(roles, p.Role) {
			busiest = max(busiest, p.CPU)
		}
	}
	return quotient(1e6, busiest)
}

func (r *AppRun) cpu(roles ...string) (sum float64) {
	for _, p := range r.Processes {
		if slices.Contains(roles, p.Role) {
			sum += p.CPU
		}
	}
	return sum
}

// AppRatio divides the figures of one workload on one side by those of another, in runs of the same turn.
type AppRatio struct {
	Workload        string `json:"workload"`
	Side            string `json:"side"`
	AgainstWorkload string `json:"against_workload"`
	AgainstSide     string `json:"against_side"`
	PerSecond       Spread `json:"per_second"`
	DatabaseCPU     Spread `json:"database_cpu"`
}

// addApps adds the cells that have runs. It compares the grid with each peer, and with its own run of the workload's baseline.
func (r *Report) addApps(cells []*appCell) {
	cells = slices.DeleteFunc(slices.Clone(cells), func(c *appCell) bool { return len(c.runs) == 0 })
	for _, c := range cells {
		r.Apps = append(r.Apps, c.result(cells))
		for _, other := range cells {
			against := c.workload.Name
			if other.side.isGrid() {
				against = c.workload.Baseline
			}
			if c.side.isGrid() && other.workload.Name == against && (!other.side.isGrid() || other.appSize == c.appSize) {
				r.AppRatios = append(r.AppRatios, AppRatio{
					Workload: c.workload.Name, Side: c.place(), AgainstWorkload: against, AgainstSide: other.place(),
					PerSecond: c.ratio(other, (*AppRun).rate), DatabaseCPU: c.ratio(other, (*AppRun).databaseCPU),
				})
			}
		}
	}
}

// result summarizes the runs of c, which is one of cells.
func (c *appCell) result(cells []*appCell) AppResult {
	a := AppResult{
		Workload: c.workload.Name, Side: c.place(), Runs: c.runs,
		PerSecond: c.spread((*AppRun).rate), ServersCPU: c.spread((*AppRun).serversCPU), DatabaseCPU: c.spread((*AppRun).databaseCPU),
		Capacity: c.spread((*AppRun).capacity),
	}
	if c.side.isGrid() {
		first := cells[slices.IndexFunc(cells, func(o *appCell) bool { return o.workload == c.workload && o.side.isGrid() })]
		a.Members, a.Workers = c.members, c.workers
		a.RelativeCapacity = quotient(a.Capacity.Median, first.spread((*AppRun).capacity).Median)
	}
	return a
}

// PlotApps draws the capacities of [App] on a grid against the number of processes, as SVG, with a line for each workload.
func PlotApps(w io.Writer, results []AppResult) error {
	var capacities []Capacity
	for i := range results {
		if a := &results[i]; a.Members > 0 {
			capacities = append(capacities, Capacity{Target: a.Workload, Members: a.Members + a.Workers, Capacity: a.Capacity})
		}
	}
	return plotCapacities(w, "requests", capacities)
}

func (c *appCell) spread(figure func(*AppRun) float64) Spread {
	var values []float64
	for i := range c.runs {
		values = append(values, figure(&c.runs[i]))
	}
	return newSpread(values)
}

func (c *appCell) ratio(other *appCell, figure func(*AppRun) float64) Spread {
	var values []float64
	for i := range min(len(c.runs), len(other.runs)) {
		values = append(values, figure(&c.runs[i])/figure(&other.runs[i]))
	}
	return newSpread(values)
}

// medianRun returns the run whose rate is the median.
func (a *AppResult) medianRun() *AppRun {
	return &a.Runs[max(0, slices.IndexFunc(a.Runs, func(r AppRun) bool { return r.PerSecond == a.PerSecond.Median }))]
}

func writeApps(b *strings.Builder, results []AppResult, ratios []AppRatio) {
	t := tabwriter.NewWriter(b, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "workload\tside\trequests/s\tlow\thigh\tcapacity/s\tservers µs\tdatabase µs\tp50 ms\tp99 ms\trefused\tretries\tdrain s\tothers\t")
	for i := range results {
		a, r := &results[i], results[i].medianRun()
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%.1f\t%.1f\t%.0f%%\t%d\t%.2f\t%.2f\t\n", a.Workload, a.Side,
			grouped(a.PerSecond.Median), grouped(a.PerSecond.Low), grouped(a.PerSecond.High), grouped(a.Capacity.Median),
			microText(a.ServersCPU.Median), microText(a.DatabaseCPU.Median),
			r.Latency.P50/1e3, r.Latency.P99/1e3, 100*float64(r.Refused)/float64(r.Requests), r.Retries, r.DrainSeconds, r.OthersCores)
	}
	_ = t.Flush() // into memory
	fmt.Fprintln(b, "µs: processor time per request; rates and times include the drain; others: cores that foreign programs kept busy meanwhile")
	fmt.Fprintln(b, "low, high: the slowest and the fastest run; servers: the members and workers, or the HTTP server of a side without a grid; load: the program that sends the requests")
	fmt.Fprintln(b, "capacity: the rate with one core for each member, HTTP server or PostgreSQL server, from the time of the busiest; the database behind a grid is left out")
	for i := range results {
		a := &results[i]
		var words []string
		for _, p := range a.medianRun().Processes {
			if p.Role == roleLeader {
				p.Name += " (leader)"
			}
			words = append(words, fmt.Sprintf("%s %s µs", p.Name, microText(p.CPU)))
		}
		fmt.Fprintf(b, "%s at %s: %s\n", a.Workload, a.Side, strings.Join(words, ", "))
	}
	for i := 1; i < len(results); i++ {
		if a := &results[i]; a.Members > 0 && results[i-1].Workload == a.Workload {
			fmt.Fprintf(b, "capacity  %s at %s: %.2f × that of the first size (%s to %s a second)\n",
				a.Workload, a.Side, a.RelativeCapacity, grouped(a.Capacity.Low), grouped(a.Capacity.High))
		}
	}
	for _, x := range ratios {
		fmt.Fprintf(b, "ratio  %s at %s ÷ %s at %s: rate %s, time of the database %s\n",
			x.Workload, x.Side, x.AgainstWorkload, x.AgainstSide, ratioText(x.PerSecond), ratioText(x.DatabaseCPU))
	}
}
