package cost

// Totals are the counts of one or more meters. For a function other than a method, a call is one of its transactions.
type Totals struct {
	Calls     uint64 `json:"calls"`
	Conflicts uint64 `json:"conflicts"` // of those calls
	// Runs counts the runs that have reached their end. The remaining fields are their sums.
	Runs       uint64  `json:"runs"`
	Seconds    float64 `json:"seconds"`
	Reads      uint64  `json:"reads"`
	Writes     uint64  `json:"writes"`
	Partitions uint64  `json:"partitions"`
}

// PerCall is the mean cost of a call. It includes the runs that have lost a conflict, except for their writes, which have no effect.
type PerCall struct {
	Millis     float64 `json:"time_ms"`
	Reads      float64 `json:"reads"`
	Writes     float64 `json:"writes"`
	Partitions float64 `json:"partitions"`
	Conflicts  float64 `json:"conflicts"`
}

// Plus returns the sum of t and o.
func (t Totals) Plus(o Totals) Totals {
	return Totals{
		Calls: t.Calls + o.Calls, Conflicts: t.Conflicts + o.Conflicts, Runs: t.Runs + o.Runs,
		Seconds: t.Seconds + o.Seconds, Reads: t.Reads + o.Reads, Writes: t.Writes + o.Writes, Partitions: t.Partitions + o.Partitions,
	}
}

// PerCall returns the means, or nil if there was no run.
func (t Totals) PerCall() *PerCall {
	if t.Runs == 0 {
		return nil
	}
	runs, conflicts := float64(t.Runs), float64(t.Conflicts)/float64(max(t.Calls, 1))
	calls := runs / (1 + conflicts) // not t.Calls, since runs and calls may be counted by different processes
	return &PerCall{
		Millis: 1000 * t.Seconds / calls, Reads: float64(t.Reads) / calls, Writes: float64(t.Writes) / runs, Partitions: float64(t.Partitions) / calls,
		Conflicts: conflicts,
	}
}
