package bench

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
)

// The roles of a ProcessCost. The servers of a peer count as members.
const (
	roleMember = "member"
	roleWorker = "worker"
	roleCaller = "caller"
)

// Capacity is what one cell of [Scale] costs and could carry. Processor times are in microseconds per sale.
type Capacity struct {
	// Name and Target are those of the cell.
	Name    string `json:"name"`
	Target  string `json:"target"`
	Members int    `json:"members"`
	Workers int    `json:"workers"`
	// Sales is the measured rate. Capacity is one second divided by the time of the busiest member or worker.
	Sales    Spread `json:"sales_per_second"`
	Capacity Spread `json:"capacity_per_second"`
	// RelativeSales and RelativeCapacity divide the medians by those of the target's first configuration.
	RelativeSales    float64 `json:"relative_sales"`
	RelativeCapacity float64 `json:"relative_capacity"`
	// MembersCPU, WorkersCPU and CallerCPU sum the processes of a role.
	MembersCPU Spread `json:"members_cpu_us"`
	WorkersCPU Spread `json:"workers_cpu_us"`
	CallerCPU  Spread `json:"caller_cpu_us"`
	// Processes are those of the run with the median capacity.
	Processes []ProcessCost `json:"processes"`
}

// ProcessCost is one process's part in the sales of a run.
type ProcessCost struct {
	Name string `json:"name"`
	// Role is member, worker or caller. [AppRun] has more.
	Role string `json:"role"`
	// CPU is its processor time divided by all sales, in microseconds.
	CPU float64 `json:"cpu_us"`
	// Handled is the fraction of the sales whose handler it ran. It is 0 for peers.
	Handled float64 `json:"handled"`
}

// Pair compares two builds in one configuration. Each ratio is Target's figure divided by Against's, in runs that
// were made back to back.
type Pair struct {
	Name       string `json:"name"`
	Target     string `json:"target"`
	Against    string `json:"against"`
	Sales      Spread `json:"sales"`
	Capacity   Spread `json:"capacity"`
	MembersCPU Spread `json:"members_cpu"`
}

// Spread summarizes a figure of several runs. The median of an even number is the lower of the middle two.
type Spread struct {
	Median float64 `json:"median"`
	Low    float64 `json:"low"`
	High   float64 `json:"high"`
}

// newSpread sorts values, of which there is at least one.
func newSpread(values []float64) Spread {
	slices.Sort(values)
	last := len(values) - 1
	return Spread{Median: values[last/2], Low: values[0], High: values[last]}
}

// scaleRun is one run of a scaleCell.
type scaleRun struct {
	result    Result
	others    *float64
	processes []ProcessCost
}

func (r *scaleRun) sales() float64 { return r.result.PerSecond }

// cpu sums the processor time of the processes in a role.
func (r *scaleRun) cpu(role string) (sum float64) {
	for _, p := range r.processes {
		if p.Role == role {
			sum += p.CPU
		}
	}
	return sum
}

func (r *scaleRun) capacity() float64 {
	var busiest float64
	for _, p := range r.processes {
		if p.Role != roleCaller {
			busiest = max(busiest, p.CPU)
		}
	}
	return quotient(1e6, busiest)
}

// quotient is 0 if the divisor is, because JSON has no infinity.
func quotient(dividend, divisor float64) float64 {
	if divisor == 0 {
		return 0
	}
	return dividend / divisor
}

// cpuOf returns scaleRun.cpu for one role.
func cpuOf(role string) func(*scaleRun) float64 {
	return func(r *scaleRun) float64 { return r.cpu(role) }
}

// addScale adds the cells that have runs. Other builds are compared with this one in each configuration, and peers
// with its first configuration.
func (r *Report) addScale(items int, configurations [][]*scaleCell, peers []*scaleCell) {
	var failures int64
	cells := map[*scaleCell]Cell{}
	for _, c := range append(slices.Concat(configurations...), peers...) {
		if len(c.runs) == 0 {
			continue
		}
		var all runs
		for i := range c.runs {
			run := &c.runs[i]
			all.add(run.result, run.others)
			failures += run.result.Failed + run.result.Unanswered
		}
		cells[c] = newCell(c.name, c.target, Workload{Keys: items}, c.load, all)
		r.Cells, r.Scale = append(r.Cells, cells[c]), append(r.Scale, c.capacity(r.Scale))
	}
	if len(cells) == 0 {
		return
	}
	for _, builds := range configurations {
		if len(builds) == 2 && len(builds[0].runs) > 0 && len(builds[1].runs) > 0 {
			r.Pairs = append(r.Pairs, newPair(builds[0], builds[1]))
		}
	}
	for _, peer := range peers {
		if theirs, measured := cells[peer]; measured {
			r.Ratios = append(r.Ratios, newRatio(r.Cells[0], theirs, 0))
		}
	}
	r.limit("failures in all runs", float64(failures), 0, "sales")
}

// capacity summarizes the runs, relative to the first of the earlier capacities that has the same target.
func (c *scaleCell) capacity(earlier []Capacity) Capacity {
	spread := func(figure func(*scaleRun) float64) Spread {
		values := make([]float64, len(c.runs))
		for i := range values {
			values[i] = figure(&c.runs[i])
		}
		return newSpread(values)
	}
	sorted := slices.SortedFunc(slices.Values(c.runs), func(a, b scaleRun) int { return cmp.Compare(a.capacity(), b.capacity()) })
	x := Capacity{
		Name: c.name, Target: c.target, Members: c.members, Workers: c.workers,
		Sales: spread((*scaleRun).sales), Capacity: spread((*scaleRun).capacity),
		MembersCPU: spread(cpuOf(roleMember)), WorkersCPU: spread(cpuOf(roleWorker)), CallerCPU: spread(cpuOf(roleCaller)),
		Processes: sorted[(len(sorted)-1)/2].processes,
	}
	first := &x
	if i := slices.IndexFunc(earlier, func(e Capacity) bool { return e.Target == c.target }); i >= 0 {
		first = &earlier[i]
	}
	x.RelativeSales, x.RelativeCapacity = quotient(x.Sales.Median, first.Sales.Median), quotient(x.Capacity.Median, first.Capacity.Median)
	return x
}

// newPair compares the runs of two cells turn by turn. Each has at least one.
func newPair(ours, theirs *scaleCell) Pair {
	spread := func(figure func(*scaleRun) float64) Spread {
		ratios := make([]float64, min(len(ours.runs), len(theirs.runs)))
		for i := range ratios {
			ratios[i] = quotient(figure(&ours.runs[i]), figure(&theirs.runs[i]))
		}
		return newSpread(ratios)
	}
	return Pair{
		Name: ours.name, Target: ours.target, Against: theirs.target,
		Sales: spread((*scaleRun).sales), Capacity: spread((*scaleRun).capacity), MembersCPU: spread(cpuOf(roleMember)),
	}
}

// writeCapacities writes a table of the capacities, then a line with the processes of each, and one for each pair.
func writeCapacities(b *strings.Builder, capacities []Capacity, pairs []Pair) {
	t := tabwriter.NewWriter(b, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "cell\ttarget\tsales/s\trelative\tcapacity/s\tlow\thigh\trelative\tmembers µs\tworkers µs\tcaller µs\t")
	for i := range capacities {
		c := &capacities[i]
		fmt.Fprintf(t, "%s\t%s\t%s\t%.2f\t%s\t%s\t%s\t%.2f\t%s\t%s\t%s\t\n", c.Name, c.Target, grouped(c.Sales.Median), c.RelativeSales,
			grouped(c.Capacity.Median), grouped(c.Capacity.Low), grouped(c.Capacity.High), c.RelativeCapacity,
			microText(c.MembersCPU.Median), microText(c.WorkersCPU.Median), microText(c.CallerCPU.Median))
	}
	_ = t.Flush() // into memory
	fmt.Fprintln(b, "µs: processor time per sale; capacity: one second divided by that of the busiest member or worker; relative: to the target's first row")
	for i := range capacities {
		c := &capacities[i]
		var words []string
		for _, p := range c.Processes {
			word := fmt.Sprintf("%s %s µs", p.Name, microText(p.CPU))
			if p.Handled > 0 {
				word += fmt.Sprintf(" (handled %.0f%%)", 100*p.Handled)
			}
			words = append(words, word)
		}
		fmt.Fprintf(b, "%s at %s: %s\n", c.Name, c.Target, strings.Join(words, ", "))
	}
	for _, p := range pairs {
		fmt.Fprintf(b, "pair  %s  %s ÷ %s: sales %s, capacity %s, time of the members %s\n",
			p.Name, p.Target, p.Against, ratioText(p.Sales), ratioText(p.Capacity), ratioText(p.MembersCPU))
	}
}

func ratioText(s Spread) string {
	return fmt.Sprintf("%.2f × (%.2f to %.2f)", s.Median, s.Low, s.High)
}
