package surge

import (
	"cmp"
	"fmt"
	"strings"
	"text/tabwriter"
)

// timeoutGoal is the share of a surge's requests that may time out.
const timeoutGoal = 0.05

// Report has the settings and the results of a run.
type Report struct {
	Seconds        float64 `json:"seconds"`
	DeadlineMillis int64   `json:"deadline_ms"`
	Connections    int     `json:"connections"`
	Reconnect      bool    `json:"reconnect"`
	Hot            bool    `json:"hot"`
	// Quota is each member's CPU quota, in cores. It is 0 if there was none, or if QuotaError prevented it.
	Quota      float64 `json:"quota_cores"`
	QuotaError string  `json:"quota_error,omitempty"`
	// Processors, Control and Against are set as in Config.
	Processors *Processors `json:"processors,omitempty"`
	Control    int         `json:"control_limit,omitempty"`
	Against    string      `json:"against,omitempty"`

	Sales  []*Sales     `json:"sales,omitempty"`
	Greedy []*Neighbour `json:"greedy,omitempty"`
}

// Sales has the results of one way to sell.
type Sales struct {
	Via string `json:"via"`
	// Capacity and Health are those of the closed loop.
	Capacity Tally    `json:"capacity"`
	Health   Health   `json:"health"`
	Surges   []*Surge `json:"surges"`
	// Verified is true if the orders were read, and matched all replies.
	Verified bool `json:"orders_verified"`
	// Against has the results of the other build, if any.
	Against *Sales `json:"against,omitempty"`
}

// base returns the capacity to which factors and ratios refer.
func (s *Sales) base() float64 { return cmp.Or(s.Against, s).Capacity.Goodput }

// Surge is the result of one open loop. Its Health includes the recovery.
type Surge struct {
	Factor    float64 `json:"factor"`
	Scheduled float64 `json:"scheduled_per_second"`
	Tally
	// Ratio is goodput divided by capacity. Goal is 0 for a factor that has none.
	Ratio float64 `json:"ratio"`
	Goal  float64 `json:"goal,omitempty"`
	// Unacknowledged counts the sales that committed although their callers saw no success in time.
	Unacknowledged int    `json:"committed_unacknowledged"`
	Health         Health `json:"health"`
	// After is a short closed loop 2 s after the surge. Normal is true if it had no error.
	After  Tally `json:"after"`
	Normal bool  `json:"normal"`
	// RecoverySeconds is when the first such loop without an error began. It is 0 if none did within a minute.
	RecoverySeconds float64 `json:"recovery_seconds"`
	// Control is the same surge behind a plain limit on concurrency, if any.
	Control *Surge `json:"control,omitempty"`
}

// Neighbour is the effect of one greedy client on the polite one.
type Neighbour struct {
	Kind   string `json:"kind"`
	Alone  Tally  `json:"polite_alone"`
	Beside Tally  `json:"polite_beside"`
	// Missed counts the polite requests that did not succeed within the deadline, beside the greedy client.
	Missed     int     `json:"missed_deadline"`
	GoalMillis float64 `json:"goal_p99_ms"`
	Greedy     Tally   `json:"greedy"`
	Health     Health  `json:"health"`
}

// Problems lists the elections, the failed probes and the late recoveries. A missed goal is not among them.
func (r *Report) Problems() []string {
	var problems []string
	check := func(name string, h Health) {
		if h.elections() > 0 {
			problems = append(problems, fmt.Sprintf("%s: elections raised the terms from %d to %d", name, h.TermsBefore, h.TermsAfter))
		}
		if h.FailedProbes > 0 {
			problems = append(problems, fmt.Sprintf("%s: %d of %d probes of /readyz failed", name, h.FailedProbes, h.Probes))
		}
	}
	for _, sales := range r.Sales {
		check(sales.Via+" at capacity", sales.Health)
		for _, s := range sales.Surges {
			name := fmt.Sprintf("%s at %gx", sales.Via, s.Factor)
			check(name, s.Health)
			if s.Normal {
				continue
			}
			recovery := fmt.Sprintf("recovered after %.1fs", s.RecoverySeconds)
			if s.RecoverySeconds == 0 {
				recovery = fmt.Sprintf("not recovered after %s", recoveryTimeout)
			}
			problems = append(problems, fmt.Sprintf("%s: not normal %s later (%d refused, %d timed out, %d other errors); %s",
				name, recoveryDelay, s.After.Refused, s.After.TimedOut, s.After.Failed, recovery))
		}
	}
	for _, n := range r.Greedy {
		check(n.Kind, n.Health)
	}
	return problems
}

// Text formats the report, with a column for each measurement. If verbose, it includes goodput over time.
func (r *Report) Text(verbose bool) string {
	var b strings.Builder
	switch {
	case r.QuotaError != "":
		fmt.Fprintf(&b, "quota    none, because it cannot be applied here: %s\n", r.QuotaError)
	case r.Quota == 0 && r.Processors != nil:
		b.WriteString("quota    none\n")
	case r.Quota == 0:
		b.WriteString("quota    none: the generator competes with the members\n")
	default:
		fmt.Fprintf(&b, "quota    %g cores for each member, which is paused when it has used more\n", r.Quota)
	}
	r.writeComparisons(&b)
	fmt.Fprintf(&b, "load     %gs each, deadline %dms", r.Seconds, r.DeadlineMillis)
	if len(r.Sales) > 0 {
		fmt.Fprintf(&b, ", %d connections, reconnect %t, hot %t", r.Connections, r.Reconnect, r.Hot)
	}
	b.WriteString("\n")
	for _, sales := range r.Sales {
		sales.write(&b, verbose)
	}
	if len(r.Greedy) > 0 {
		writeNeighbours(&b, r.Greedy, verbose)
	}
	for i, problem := range r.Problems() {
		if i == 0 {
			b.WriteString("\n")
		}
		fmt.Fprintf(&b, "FAILED   %s\n", problem)
	}
	return b.String()
}

func (r *Report) writeComparisons(b *strings.Builder) {
	if p := r.Processors; p != nil {
		fmt.Fprintf(b, "pinned   members on the processors %v, generator on %v\n", p.Members, p.Generator)
	}
	if r.Control > 0 {
		fmt.Fprintf(b, "control  at most %d requests in flight, and a ping in place of each other one\n", r.Control)
	}
	if r.Against != "" {
		fmt.Fprintf(b, "against  %s, to whose capacity factors and ratios refer\n", r.Against)
	}
}

func (s *Sales) writeCapacity(b *strings.Builder, name string) {
	c := &s.Capacity
	fmt.Fprintf(b, "%s: capacity %.0f/s with %d callers, p50 %.1f ms, p99 %.1f ms, %d refused, %d timed out, %d other errors\n",
		name, c.Goodput, capacityCallers, c.SuccessP50, c.SuccessP99, c.Refused, c.TimedOut, c.Failed)
}

// table is filled column by column. Rows appear in the order of their first cell.
type table struct {
	names []string
	cells map[string][]string
}

// addSurge adds a column. suffix is empty for this build, which alone has goals.
func (t *table) addSurge(x *Surge, suffix string) {
	goal, fewTimeouts, normal := "-", "", "NO"
	if x.Goal > 0 && suffix == "" {
		goal = fmt.Sprintf("%.2g %s", x.Goal, verdict(x.Ratio >= x.Goal))
		fewTimeouts = " " + verdict(x.timeoutShare() < timeoutGoal)
	}
	if x.Normal {
		normal = "yes"
	}
	t.addf("times capacity", "%g%s", x.Factor, suffix)
	t.addf("scheduled/s", "%.0f", x.Scheduled)
	t.addf("offered/s", "%.0f", x.Offered)
	t.addf("goodput/s", "%.0f", x.Goodput)
	t.addf("goodput / capacity", "%.2f", x.Ratio)
	t.addf("goal", "%s", goal)
	t.addf("refused", "%d", x.Refused)
	t.addf("timed out", "%d", x.TimedOut)
	t.addf(fmt.Sprintf("timeouts, %% (goal: under %g)", 100*timeoutGoal), "%.1f%s", 100*x.timeoutShare(), fewTimeouts)
	t.addf("other errors", "%d", x.Failed)
	t.addf("not sent", "%d", x.NotSent)
	t.addf("successes p50 / p99 ms", "%.1f / %.1f", x.SuccessP50, x.SuccessP99)
	t.addf("refusals p99 ms", "%.1f", x.RefusalP99)
	t.addf("generator lag p99 ms", "%.1f", x.LagP99)
	t.addf("committed unacknowledged", "%d", x.Unacknowledged)
	t.addHealth(x.Health)
	t.addf("normal "+recoveryDelay.String()+" later", "%s", normal)
	t.addf("p99 ms then", "%.1f", x.After.SuccessP99)
}

func (s *Sales) write(b *strings.Builder, verbose bool) {
	c := &s.Capacity
	b.WriteString("\n")
	if s.writeCapacity(b, s.Via); s.Against != nil {
		s.Against.writeCapacity(b, s.Via+", against")
	}
	var t table
	for i, x := range s.Surges {
		if t.addSurge(x, ""); x.Control != nil {
			t.addSurge(x.Control, ", control")
		}
		if s.Against != nil {
			t.addSurge(s.Against.Surges[i], ", against")
		}
	}
	t.write(b)
	c.writeDetails(b, "at capacity", verbose)
	for _, x := range s.Surges {
		x.writeDetails(b, fmt.Sprintf("at %gx", x.Factor), verbose)
		x.After.writeDetails(b, fmt.Sprintf("after %gx", x.Factor), false)
		if x.Control != nil {
			x.Control.writeDetails(b, fmt.Sprintf("control at %gx", x.Factor), verbose)
		}
	}
	if s.Verified {
		b.WriteString("  every acknowledged sale has its order, and no refused sale has one\n")
	} else {
		b.WriteString("  the orders are NOT verified\n")
	}
}

func writeNeighbours(b *strings.Builder, neighbours []*Neighbour, verbose bool) {
	fmt.Fprintf(b, "\na polite client with %d requests a second, beside %d greedy connections\n", politeRate, greedyConnections)
	var t table
	for _, n := range neighbours {
		t.addf("greedy client", "%s", n.Kind)
		t.addf("alone p50 / p99 ms", "%.1f / %.1f", n.Alone.SuccessP50, n.Alone.SuccessP99)
		t.addf("beside p50 / p99 ms", "%.1f / %.1f", n.Beside.SuccessP50, n.Beside.SuccessP99)
		t.addf("goal: p99 ms, no error", "%g %s", n.GoalMillis, verdict(n.Beside.SuccessP99 <= n.GoalMillis && n.Beside.unsuccessful() == 0))
		t.addf("polite missed deadline", "%d of %d", n.Missed, n.Beside.Succeeded+n.Beside.unsuccessful())
		t.addf("polite refused", "%d", n.Beside.Refused)
		t.addf("polite other errors", "%d", n.Beside.unsuccessful()-n.Beside.Refused)
		t.addf("generator lag p99 ms", "%.1f", n.Beside.LagP99)
		t.addf("greedy successes/s", "%.1f", n.Greedy.Goodput)
		t.addf("greedy refused", "%d", n.Greedy.Refused)
		t.addf("greedy other errors", "%d", n.Greedy.unsuccessful()-n.Greedy.Refused)
		t.addHealth(n.Health)
	}
	t.write(b)
	for _, n := range neighbours {
		n.Alone.writeDetails(b, "polite before "+n.Kind, false)
		n.Beside.writeDetails(b, "polite beside "+n.Kind, verbose)
		n.Greedy.writeDetails(b, n.Kind, verbose)
	}
}

func (t *Tally) writeDetails(b *strings.Builder, name string, verbose bool) {
	if t.FirstError != "" {
		fmt.Fprintf(b, "  %s, first error: %s\n", name, t.FirstError)
	}
	if verbose {
		fmt.Fprintf(b, "  %s, goodput/s by %s: %.0f\n", name, timelineStep, t.Timeline)
	}
}

func verdict(met bool) string {
	if met {
		return "met"
	}
	return "missed"
}

func (t *table) addf(row, format string, args ...any) {
	if t.cells == nil {
		t.cells = map[string][]string{}
	}
	if t.cells[row] == nil {
		t.names = append(t.names, row)
	}
	t.cells[row] = append(t.cells[row], fmt.Sprintf(format, args...))
}

func (t *table) addHealth(h Health) {
	t.addf("elections (terms)", "%d (%d to %d)", h.elections(), h.TermsBefore, h.TermsAfter)
	t.addf("failed probes", "%d of %d", h.FailedProbes, h.Probes)
}

func (t *table) write(b *strings.Builder) {
	w := tabwriter.NewWriter(b, 0, 0, 3, ' ', 0)
	for _, name := range t.names {
		fmt.Fprintf(w, "  %s\t%s\n", name, strings.Join(t.cells[name], "\t"))
	}
	_ = w.Flush() // into memory
}
