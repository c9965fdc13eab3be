package datapump

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// tallyBytes bounds the changes that one Status examines, over all partitions. What is left counts as the
	// sink's own until a later call has examined it.
	tallyBytes = 32 << 20
	// tallyStepBytes is how much is read at a time.
	tallyStepBytes = 256 << 10
	// tallyRuns bounds the runs of a tally. Beyond it, neighbours are joined.
	tallyRuns = 256
)

// tally counts the changes of a partition that are a sink's own, for a sink that gets only some. The loop cannot
// count them, because it reads nothing while the sink is down. Each change is examined once.
type tally struct {
	watermark space.Seq // as of the last update
	through   space.Seq // the last change that was examined
	left      uint64    // changes after it that the last update had no time for
	complete  time.Time // when an update last left none
	runs      []tallyRun
}

// tallyRun sums the own changes from first to last, both of which are own.
type tallyRun struct {
	first, last    space.Seq
	changes, bytes uint64
	after          time.Time // they were made after it; zero if that is not known
}

// updateTallies brings the tallies of all feeds up to date. It reads changelogs, so it does not hold the mutex.
func (p *Pump) updateTallies() {
	if p.cfg.Owns == nil {
		return
	}
	p.tallying.Lock()
	defer p.tallying.Unlock()
	p.mu.Lock()
	feeds := slices.Collect(maps.Values(p.mu.feeds))
	p.mu.Unlock()
	var buf []space.Change
	for _, f := range feeds {
		p.mu.Lock()
		t, watermark := f.tally, f.watermark
		p.mu.Unlock()
		t.forget(watermark)
		buf = t.examine(buf, f.src, p.cfg.Owns, tallyBytes/len(feeds), p.cfg.Now())
		p.mu.Lock()
		f.tally = t
		p.mu.Unlock()
	}
}

// forget drops what the sink has. It copies the runs, which Status may be reading.
func (t *tally) forget(watermark space.Seq) {
	if watermark < t.watermark { // the sink has gone back in time
		*t = tally{}
	}
	t.watermark, t.through = watermark, max(t.through, watermark)
	t.runs = slices.DeleteFunc(slices.Clone(t.runs), func(r tallyRun) bool { return r.last <= watermark })
}

// examine counts the own changes among those that are new, up to about a number of bytes. It decodes them into
// changes, which it returns for reuse.
func (t *tally) examine(changes []space.Change, src Source, owns func(*space.Change) bool, budget int, now time.Time) []space.Change {
	d := src.Describe()
	t.through = max(t.through, d.Last-space.Seq(min(d.Kept, uint64(d.Last))))
	for ; t.through < d.Last && budget > 0; budget -= tallyStepBytes {
		var err error
		if changes, err = src.Read(changes[:0], t.through, tallyStepBytes); err != nil || len(changes) == 0 {
			break // a trim came in between: the next update begins behind it
		}
		t.add(changes, owns)
	}
	if t.left = uint64(d.Last - min(t.through, d.Last)); t.left == 0 {
		t.complete = now
	}
	return changes
}

func (t *tally) add(changes []space.Change, owns func(*space.Change) bool) {
	run := tallyRun{after: t.complete}
	for i := range changes {
		if c := &changes[i]; owns(c) {
			run.first, run.last = cmp.Or(run.first, c.Seq), c.Seq
			run.changes, run.bytes = run.changes+1, run.bytes+uint64(len(c.Key)+len(c.Value)+len(c.Element)+len(c.Before)+changeOverhead)
		}
	}
	if t.through = changes[len(changes)-1].Seq; run.changes == 0 {
		return
	}
	if len(t.runs) == tallyRuns {
		for i := range tallyRuns / 2 {
			a, b := t.runs[2*i], t.runs[2*i+1]
			t.runs[i] = tallyRun{first: a.first, last: b.last, changes: a.changes + b.changes, bytes: a.bytes + b.bytes, after: a.after}
		}
		t.runs = t.runs[:tallyRuns/2]
	}
	t.runs = append(t.runs, run)
}

// narrow reduces the backlog and the lag in a partition's status to the sink's own changes. Of a run that the sink
// has in part, it assumes that the changes are evenly spread.
func (t *tally) narrow(s *PartitionStatus, now time.Time) {
	if s.State == Resyncing || s.BacklogChanges == 0 {
		return // what the sink lacks is a snapshot, or nothing
	}
	changes, bytes := t.left, t.left*(s.BacklogBytes/s.BacklogChanges)
	oldest := t.complete
	for _, r := range slices.Backward(t.runs) {
		if r.last <= s.Watermark {
			break
		}
		share := float64(r.last-max(s.Watermark, r.first-1)) / float64(r.last-r.first+1)
		changes, bytes, oldest = changes+max(1, uint64(share*float64(r.changes))), bytes+uint64(share*float64(r.bytes)), r.after
	}
	s.BacklogChanges, s.BacklogBytes = min(changes, s.BacklogChanges), bytes
	if changes == 0 {
		s.Lag = 0
	} else if !oldest.IsZero() {
		s.Lag = min(s.Lag, now.Sub(oldest))
	}
}

// owned returns how many of the changes count for the sink's rate. all is the length of their range of seqs.
func (p *Pump) owned(changes []space.Change, all space.Seq) (n uint64) {
	if p.cfg.Owns == nil {
		return uint64(all)
	}
	for i := range changes {
		if p.cfg.Owns(&changes[i]) {
			n++
		}
	}
	return n
}
