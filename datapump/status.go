package datapump

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Status is a summary of a pump.
type Status struct {
	Sink       string
	Breaker    BreakerState
	Retry      time.Time     // when a failing sink is tried again; zero if it is not failing
	RetryIn    time.Duration // how long that is from now; 0: at once
	Err        error         // the sink's last trouble; nil once it is over
	Failures   int           // failed calls in a row
	Paused     bool
	Alarms     []Alarm // in force, the worst first
	BatchMean  float64 // changes in a batch, on the average
	Stats      Stats
	Partitions []PartitionStatus // ascending
}

// Alarm returns the worst alarm in force.
func (s *Status) Alarm() Alarm {
	if len(s.Alarms) == 0 {
		return AlarmNone
	}
	return s.Alarms[0]
}

// totals sums up the partitions: the greatest lag, the whole backlog, and whether
// anything was refused for good. A partition that a healthy sink gets for the first time,
// from an image, is left out while its lag is under patience.
func (s *Status) totals(patience time.Duration) (lag time.Duration, bytes uint64, refused bool) {
	for i := range s.Partitions {
		p := &s.Partitions[i]
		refused = refused || p.DeadLetters > 0 || p.State == Stopped
		filling := p.State == Resyncing && p.Watermark == 0 && p.Err == nil && s.Err == nil && !s.Paused
		if !filling || p.Lag >= patience {
			lag = max(lag, p.Lag)
			bytes += p.BacklogBytes
		}
	}
	return lag, bytes, refused
}

// Stats are counts since the pump was opened.
type Stats struct {
	Read     uint64 // changes read from changelogs, repeats after failures included
	Written  uint64 // changes handed over, after folding
	Durable  uint64 // changes that became durable, folded ones included
	Batches  uint64 // durable batches
	Failures uint64 // failed calls of the sink
	Refused  uint64 // batches that the sink refused because of one change
	Dead     uint64 // changes that became dead letters
	Parked   uint64 // changes that were parked behind dead letters
	Resyncs  uint64 // finished resyncs
	Omitted  uint64 // changes of structures, and structures of resyncs, that the sink does not take: see ElementSink
}

// PartitionStatus is a summary of one partition in a pump.
type PartitionStatus struct {
	Partition      space.PartitionID
	State          State
	History        space.History
	Epoch          space.Epoch // of the last fence
	Watermark      space.Seq
	Last           space.Seq     // the partition's last change
	BacklogChanges uint64        // changes above the watermark; with Config.Owns, only those count here and below
	BacklogBytes   uint64        // about: their number times the mean size
	Lag            time.Duration // age of the oldest change above the watermark
	Rate           float64       // changes that became durable, per second of late
	Retries        int           // failures in a row that concern this partition alone
	Err            error         // the last trouble; nil once it is over
	DeadLetters    uint64        // changes that the sink has refused for good and that nobody has settled
	Parked         uint64        // changes that wait for those
}

// backlogLocked returns how many changes the sink lacks. Before it has said how far it is
// they are at most those that are kept, and none as long as it can be expected to answer.
func (p *Pump) backlogLocked(c *cursor, is *Description) uint64 {
	switch {
	case c.watermark > 0 || c.state != Fencing && c.state != Fenced:
		return c.backlog()
	case c.err == nil && p.mu.err == nil && !p.mu.paused:
		return 0
	}
	return min(c.backlog(), is.Kept)
}

// Status returns a summary of the pump. It does not wait for the sink.
func (p *Pump) Status() Status {
	p.updateTallies()
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.cfg.Now()
	s := Status{
		Sink: p.cfg.Name, Breaker: p.mu.sink.state(now), Retry: p.mu.sink.until, RetryIn: p.mu.sink.wait(now),
		Err: p.mu.err, Failures: p.mu.sink.failures, Paused: p.mu.paused,
		BatchMean: float64(p.mu.stats.Written) / float64(max(1, p.mu.stats.Batches)), Stats: p.mu.stats,
		Partitions: make([]PartitionStatus, 0, len(p.mu.feeds)),
	}
	for _, f := range p.mu.feeds {
		c := f.cursor
		is := f.src.Describe()
		c.saw(is.Last)
		backlog := countedBacklog(p.backlogLocked(&c, &is), c.watermark, f.src, &is)
		trouble := c.err
		if trouble == nil {
			trouble = f.owed.err
		}
		if _, outdated := errors.AsType[*OutdatedError](trouble); outdated && s.Err != nil {
			trouble = nil // it only says why a resync is due, and would hide what stops that
		}
		each := cmp.Or(is.ChangeBytes, uint64(p.mu.meanBytes))
		age := f.lag.age(now)
		if at := f.notified.Load(); at != 0 && age == 0 && c.backlog() > 0 {
			age = now.Sub(time.Unix(0, at))
		}
		s.Partitions = append(s.Partitions, PartitionStatus{
			Partition: f.id, State: c.state, History: c.history, Epoch: c.epoch, Watermark: c.watermark, Last: c.last,
			BacklogChanges: backlog, BacklogBytes: backlog * each, Lag: age,
			Rate: f.rate.read(now), Retries: c.retry.failures,
			Err: trouble, DeadLetters: f.letters, Parked: f.parked,
		})
		if p.cfg.Owns != nil {
			f.tally.narrow(&s.Partitions[len(s.Partitions)-1], now)
		}
	}
	slices.SortFunc(s.Partitions, func(a, b PartitionStatus) int { return cmp.Compare(a.Partition, b.Partition) })
	// A copy is judged: what has begun or ended since the last look is told by the next.
	alarms := p.mu.alarms
	alarms.judge(now, &s, !alarms.since[AlarmHeldBack].IsZero())
	s.Alarms = alarms.inForce()
	return s
}
