package assembly

import (
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// PumpStatus is how far a member's store is, as Inspect("pump") tells.
type PumpStatus struct {
	Sink  string `json:"sink"`
	State string `json:"state"` // following, behind, paused, failing
	// Alarm is the worst of the Alarms in force: behind, refused, away, held back; or ok.
	Alarm          string   `json:"alarm"`
	Alarms         []string `json:"alarms,omitempty"`
	BacklogChanges uint64   `json:"backlog_changes"`
	BacklogBytes   uint64   `json:"backlog_bytes"`
	LagMillis      int64    `json:"lag_ms"`
	Written        uint64   `json:"written"` // changes handed over, after folding
	Durable        uint64   `json:"durable"` // changes that the sink has got, folded ones too
	Batches        uint64   `json:"batches"`
	Resyncs        uint64   `json:"resyncs"`
	Failures       uint64   `json:"failures"`
	DeadLetters    uint64   `json:"dead_letters"`
	Trouble        string   `json:"trouble,omitempty"`
}

// Inspect implements cluster.StoreInspector: it returns a PumpStatus.
func (r *record) Inspect() any {
	s := r.pump.Status()
	return pumpStatus(&s)
}

// pumpStatus sums up how a pump is.
func pumpStatus(s *datapump.Status) PumpStatus {
	v := PumpStatus{
		Sink: s.Sink, State: "following", Written: s.Stats.Written, Batches: s.Stats.Batches,
		Durable: s.Stats.Durable, Resyncs: s.Stats.Resyncs, Failures: s.Stats.Failures, Alarm: s.Alarm().String(),
	}
	for _, a := range s.Alarms {
		v.Alarms = append(v.Alarms, a.String())
	}
	trouble := s.Err
	for i := range s.Partitions {
		p := &s.Partitions[i]
		v.BacklogChanges += p.BacklogChanges
		v.BacklogBytes += p.BacklogBytes
		v.DeadLetters += p.DeadLetters
		v.LagMillis = max(v.LagMillis, p.Lag.Milliseconds())
		if trouble == nil {
			trouble = p.Err
		}
	}
	switch {
	case s.Paused:
		v.State = "paused"
	case trouble != nil:
		v.State, v.Trouble = "failing", datapump.Trouble(trouble)
	case v.BacklogChanges > 0:
		v.State = "behind"
	}
	return v
}

// SinkStatus is how one sink is fed from one member, as Inspect("sinks") tells.
type SinkStatus struct {
	PumpStatus
	Kind       string                `json:"kind"`
	Required   bool                  `json:"required"`
	Breaker    string                `json:"breaker"` // closed, open, half-open
	Retries    int                   `json:"retries"` // failures of the sink in a row
	RetryMS    int64                 `json:"retry_ms,omitempty"`
	Rate       float64               `json:"rate"`       // changes that became durable, a second
	BatchMean  float64               `json:"batch_mean"` // changes in a batch
	Parked     uint64                `json:"parked"`
	Partitions []SinkPartitionStatus `json:"partitions"`
	// Warnings are conditions that do not stop the sink, such as rows in its tables that it
	// did not write.
	Warnings []string `json:"warnings,omitempty"`
	// Host is the member that runs a hosted sink, and HostTerm its fencing token. They are zero for
	// other sinks, and while no member is the host.
	Host     string `json:"host,omitempty"`
	HostTerm uint64 `json:"host_term,omitempty"`
}

// SinkPartitionStatus is how far a sink is with one partition.
type SinkPartitionStatus struct {
	Partition      space.PartitionID `json:"partition"`
	State          string            `json:"state"`
	Watermark      space.Seq         `json:"watermark"`
	Last           space.Seq         `json:"last"`
	BacklogChanges uint64            `json:"backlog_changes"`
	BacklogBytes   uint64            `json:"backlog_bytes"`
	LagMillis      int64             `json:"lag_ms"`
	Rate           float64           `json:"rate"`
	Retries        int               `json:"retries"`
	DeadLetters    uint64            `json:"dead_letters"`
	Parked         uint64            `json:"parked"`
	Trouble        string            `json:"trouble,omitempty"`
}

// Inspect implements cluster.StoreInspector: it returns a []SinkStatus, the
// embedded store first.
func (s *sinks) Inspect() any {
	all := []SinkStatus{}
	if s.record != nil {
		all = append(all, sinkStatus(s.record.pump, StoreSinkName, true))
	}
	for _, x := range *s.fed.Load() {
		status := sinkStatus(x.pump, x.def.Kind, x.def.Required)
		if c, ok := x.sink.opened().(foreignRowCounter); ok {
			status.Warnings = append(status.Warnings, c.ForeignRowWarnings()...)
		}
		s.describeHost(x.def, &status)
		all = append(all, status)
	}
	return all
}

func sinkStatus(p *datapump.Pump, kind string, required bool) SinkStatus {
	st := p.Status()
	v := SinkStatus{
		PumpStatus: pumpStatus(&st), Kind: kind, Required: required, Breaker: st.Breaker.String(), Retries: st.Failures,
		BatchMean: st.BatchMean, Partitions: make([]SinkPartitionStatus, 0, len(st.Partitions)),
	}
	if st.Stats.Omitted > 0 {
		v.Warnings = []string{"it takes no lists, sets, sorted sets, maps or streams, so some in its spaces were left out"}
	}
	if !st.Retry.IsZero() {
		v.RetryMS = max(0, st.RetryIn.Milliseconds())
	}
	for i := range st.Partitions {
		q := &st.Partitions[i]
		x := SinkPartitionStatus{
			Partition: q.Partition, State: q.State.String(), Watermark: q.Watermark, Last: q.Last,
			BacklogChanges: q.BacklogChanges, BacklogBytes: q.BacklogBytes, LagMillis: q.Lag.Milliseconds(),
			Rate: q.Rate, Retries: q.Retries, DeadLetters: q.DeadLetters, Parked: q.Parked,
		}
		if q.Err != nil {
			x.Trouble = datapump.Trouble(q.Err)
		}
		v.Rate += q.Rate
		v.Parked += q.Parked
		v.Partitions = append(v.Partitions, x)
	}
	slices.SortFunc(v.Partitions, func(a, b SinkPartitionStatus) int { return cmp.Compare(a.Partition, b.Partition) })
	return v
}
