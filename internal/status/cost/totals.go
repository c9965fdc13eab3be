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

// PerCall is the mean cost of a call. Each conflict repeats the run that the other fields describe.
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
	runs := float64(t.Runs)
	return &PerCall{
		Millis: 1000 * t.Seconds / runs, Reads: float64(t.Reads) / runs, Writes: float64(t.Writes) / runs, Partitions: float64(t.Partitions) / runs,
		Conflicts: float64(t.Conflicts) / float64(max(t.Calls, 1)),
	}
}
