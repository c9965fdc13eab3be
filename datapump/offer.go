package datapump

import (
	"errors"
	"math/rand/v2"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/merge"
)

// told is what the host of an ordered stream has found out about a partition, until the loop takes it over.
type told struct {
	standing *merge.Standing
	passed   uint64 // see merge.Cursor
	trimmed  bool   // the changelog no longer has what follows the watermark
	newSpace bool   // the sink lacks a space
	err      error  // why no change could be offered
}

// Offer answers the host of an ordered stream for the partitions that have the given ends: see [Ordering]. It leaves
// out those that are not ready, and does not wait for the sink. The grid calls it.
//
// Deprecated: It is internal to the grid.
func (p *Pump) Offer(q *merge.Request, ends []merge.End) []merge.Offer {
	offers := make([]merge.Offer, 0, len(ends))
	room := merge.MaxOfferBytes
	for _, i := range rand.Perm(len(ends)) { // so that no partition is always left without room
		end := &ends[i]
		if int(end.Partition) >= len(q.Cursors) {
			continue
		}
		c := &q.Cursors[end.Partition]
		f, epoch := p.tell(end.Partition, c)
		if f == nil {
			continue
		}
		o, size, err := merge.Log{Read: f.src.Read, Wants: p.wants}.Offer(end, c.After, min(room, c.Room))
		if err != nil || f.src.Describe().Epoch > epoch {
			p.offerFailed(f, err)
			continue
		}
		o.Epoch = epoch
		offers, room = append(offers, o), room-size
	}
	return offers
}

// tell passes a cursor on to the loop. It returns the feed and the epoch of its fence, or nil if it is not ready.
func (p *Pump) tell(id space.PartitionID, c *merge.Cursor) (*feed, space.Epoch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.mu.feeds[id]
	if f == nil || f.state != Following && f.state != Ahead || f.history != c.History || f.watermark > c.Watermark {
		return nil, 0
	}
	if c.Refence || c.Resync || c.Watermark > f.watermark || c.Letters != f.letters || c.Parked != f.parked {
		f.told.standing, f.told.newSpace = new(c.Standing), f.told.newSpace || c.Resync
		f.told.passed, f.asked.refence = f.told.passed+c.Passed, f.asked.refence || c.Refence
		p.enqueueLocked(f)
	}
	if p.mu.paused || f.asked != (asked{}) || f.told.newSpace {
		return nil, 0
	}
	return f, f.epoch
}

// offerFailed has the loop deal with the error of an offer. Without one, a newer leader has written what was read.
func (p *Pump) offerFailed(f *feed, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case errors.Is(err, space.ErrAhead):
		return
	case errors.Is(err, space.ErrTrimmed):
		f.told.trimmed = true
	case err == nil:
		f.asked.refence = true
	default:
		f.told.err = err
	}
	p.enqueueLocked(f)
}

// wants reports whether the sink gets a change. That a space is dropped, every sink hears.
func (p *Pump) wants(c *space.Change) (bool, error) {
	if p.cfg.Wants == nil {
		return true, nil
	}
	if c.Op != space.Dropped {
		if wants, err := p.cfg.Wants(c.Space); err != nil || !wants {
			return false, err
		}
	}
	return p.cfg.Keeps == nil || p.cfg.Keeps(c), nil
}

// heedHost takes over what the host has told about a feed.
func (p *Pump) heedHost(f *feed) {
	p.mu.Lock()
	t := f.told
	f.told = told{}
	following := f.state == Following || f.state == Ahead
	if s := t.standing; following && s != nil && s.History == f.history && s.Watermark >= f.watermark {
		p.deliveredLocked(f, s, t.passed)
	}
	switch {
	case !following:
	case t.newSpace:
		p.refusedLocked(f, &PartitionError{Partition: f.id, Err: ErrNewSpace})
	case t.err != nil:
		p.refusedLocked(f, &PartitionError{Partition: f.id, Err: t.err})
	}
	p.mu.Unlock()
	if following && t.trimmed {
		p.trimmed(f)
	}
}

// deliveredLocked records that the host has brought the sink to a standing, past so many of its changes.
func (p *Pump) deliveredLocked(f *feed, s *merge.Standing, passed uint64) {
	f.rate.add(p.cfg.Now(), int(passed))
	p.mu.stats.Read += uint64(s.Watermark - f.watermark)
	p.mu.stats.Durable += passed
	p.mu.stats.Dead += s.Letters - min(s.Letters, f.letters)
	p.mu.stats.Parked += s.Parked - min(s.Parked, f.parked)
	f.letters, f.parked = s.Letters, s.Parked
	f.moved(s.Watermark)
	if p.stream == nil { // the host's trouble ends with a batch
		p.recoveredLocked()
	}
	p.reportLocked(f)
}
