package datapump

import (
	"maps"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// awaitPatience is for how long a change is tried again that a sink refuses because
	// of its other rows, after the last of those has come that could have helped.
	awaitPatience = 15 * time.Second
	// briefPatience takes its place if the sink settles the letter by itself, as long as the
	// partition holds fewer than briefHeld keys back. Rows that exchange values wait for each
	// other in vain, in an image too: they meet only as letters.
	briefPatience = 2 * time.Second
	briefHeld     = DefaultMaxHeld / 2
	// awaitEvery is how often it is tried.
	awaitEvery = 250 * time.Millisecond
	// imageEvery is how often a partition may get an image because of that.
	imageEvery = 10 * time.Minute
)

// awaiting is what a partition waits for whose change the sink refuses because of other
// rows: a key that refers to a missing one, a value that another row still has.
//
// The partitions come to a sink independently of each other. Whoever wrote the change had
// seen the other row written, or gone, but that may have been in a partition that is
// further behind. So the change is tried again until all that was there before it has
// come, as far as this pump knows, and for a while longer, since other members feed the
// sink as well. What is refused then is refused for good. A partition waits once for all
// such changes that follow each other.
//
// If those it waits for wait too, the changes came in an order in which the sink can never
// take them, as when all that refer to others were written first. Then they are resynced from snapshots,
// where the order is no matter: see InParts.
type awaiting struct {
	seq    space.Seq                       // of the change
	others map[space.PartitionID]space.Seq // what was there before it and has not come
	moved  time.Time                       // when one of others came last, or the waiting began
	last   time.Time                       // of such a refusal
	brief  bool                            // the waiting began for a change that the sink settles: no other has had its time
	gaveUp time.Time                       // when such a change was last left to the sink
	imaged time.Time                       // when the partition last got an image instead
}

// awaitsLocked decides whether a refused change of a section is tried again, and arranges
// for it.
func (p *Pump) awaitsLocked(f *feed, s *Section, e *RefusedError) bool {
	if !e.Depends || e.Seq == 0 {
		return false
	}
	now := p.cfg.Now()
	p.awaited = now
	a := &f.awaiting
	brief := e.Settles && len(f.held) < briefHeld
	if brief && len(f.held) > 0 && now.Sub(a.gaveUp) < briefPatience { // many rows exchange values
		a.gaveUp = now
		return false
	}
	if f.precede(s, e.Seq) {
		return true
	}
	if a.seq != e.Seq {
		if now.Sub(a.last) > awaitPatience || a.brief && !e.Settles {
			a.moved, a.brief = now, e.Settles
		}
		a.seq, a.others = e.Seq, map[space.PartitionID]space.Seq{}
		for id, o := range p.mu.feeds {
			if last := o.src.Describe().Last; o != f && last > o.watermark {
				a.others[id] = last
			}
		}
	}
	a.last = now
	before := len(a.others)
	maps.DeleteFunc(a.others, func(id space.PartitionID, seq space.Seq) bool {
		o := p.mu.feeds[id]
		return o == nil || o.state == Stopped || o.watermark >= seq
	})
	if len(a.others) < before {
		a.moved = now
	}
	if brief && now.Sub(a.moved) > briefPatience && !p.movesLocked(a) {
		a.gaveUp = now
		return false
	}
	if now.Sub(a.moved) > awaitPatience && !p.movesLocked(a) {
		_, able := p.cfg.Sink.(Resyncer)
		if !able || len(a.others) == 0 || now.Sub(a.imaged) < imageEvery {
			return false
		}
		a.imaged = now
		f.state, f.err = Resyncing, e
		if now.Sub(p.imaged) > imageEvery { // it befalls many partitions at once
			p.imaged = now
			p.cfg.Logger.Warn("datapump: partitions wait for rows of each other; they are resynced from snapshots", "sink", p.cfg.Name,
				"partition", f.id, "epoch", f.epoch, "seq", e.Seq, "error", e)
		}
		return true
	}
	f.err = e
	f.until = e.Seq // alone, until it is taken
	f.retry.until = now.Add(awaitEvery)
	return true
}

// awaitTooLocked lets those that wait also wait for a partition that comes to the pump only now,
// as they do one by one when a member takes over.
func (p *Pump) awaitTooLocked(id space.PartitionID, last space.Seq) {
	for _, f := range p.mu.feeds {
		if f.awaiting.seq > f.watermark {
			f.awaiting.others[id] = last
		}
	}
}

// movesLocked reports whether one of those that a waits for does not wait itself.
func (p *Pump) movesLocked(a *awaiting) bool {
	for id := range a.others {
		if o := p.mu.feeds[id]; o.awaiting.seq <= o.watermark {
			return true
		}
	}
	return false
}
