package datapump

import (
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// handover is a batch on its way to the sink. The loop owns it, and the sink while it
// writes.
type handover struct {
	batch   Batch
	changes []space.Change // behind the sections
	fed     []*feed        // whose they are, in the same order
	err     chan error     // one slot: what the sink said
}

func newHandover() *handover { return &handover{err: make(chan error, 1)} }

func (h *handover) clear() {
	h.batch.Sections, h.changes = h.batch.Sections[:0], h.changes[:0]
	h.forgetFeeds()
}

// forgetFeeds zeroes the pointers, since one to a removed feed would keep its partition in memory.
func (h *handover) forgetFeeds() {
	clear(h.fed)
	h.fed = h.fed[:0]
}

// send has the sink write the next batch, on a goroutine that land waits for. If the pump
// was paused meanwhile, or the sink has failed, the batch is given up: what is in it will
// be read again.
func (p *Pump) send(ctx context.Context) {
	h := p.next
	if len(h.fed) == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.paused || p.mu.sink.wait(p.cfg.Now()) > 0 {
		for _, f := range h.fed {
			p.enqueueLocked(f)
		}
		return
	}
	p.sent, p.next = h, p.spare
	p.spare = nil
	for _, f := range h.fed {
		f.sent = true
	}
	go func() {
		ctx, cancel := context.WithTimeout(ctx, p.cfg.CallTimeout)
		defer cancel()
		h.err <- p.cfg.Sink.Apply(ctx, &h.batch)
	}()
}

// free waits until the sink can be called for something else, and reports whether it works.
func (p *Pump) free() bool {
	p.land()
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.sink.wait(p.cfg.Now()) == 0
}

// land waits until the sink has written the batch that was sent, if there is one, and moves
// the watermarks of its feeds.
func (p *Pump) land() {
	h := p.sent
	if h == nil {
		return
	}
	err := <-h.err
	p.sent, p.spare = nil, h
	p.mu.Lock()
	defer p.mu.Unlock()
	var refused []*RefusedError
	if partly, ok := errors.AsType[*PartlyRefusedError](err); ok {
		refused, err = partly.Refused, nil
	}
	if err != nil {
		p.rejectedLocked(h, err)
	} else {
		p.recoveredLocked()
		p.mu.stats.Batches++
		for i, f := range h.fed {
			at := slices.IndexFunc(refused, func(e *RefusedError) bool { return e.Partition == f.id })
			if at < 0 {
				p.wroteLocked(f, &h.batch.Sections[i])
			} else if !p.refuseLocked(f, &h.batch.Sections[i], refused[at]) {
				p.refusedLocked(f, &PartitionError{Partition: f.id, Err: refused[at]})
			}
		}
	}
	for i, f := range h.fed {
		f.sent = false
		switch {
		case f.removed:
		case f.retry.wait(p.cfg.Now()) > 0:
			p.mu.asleep[f] = struct{}{}
		case f.state == Following && f.backlog() > 0 && i > 0 && i == len(h.fed)-1:
			p.enqueueFirstLocked(f) // others took the room that it needed
		case f.state != Following || f.backlog() > 0:
			p.enqueueLocked(f)
		}
	}
	h.forgetFeeds()
}

// wroteLocked records that the sink has a section of a feed.
func (p *Pump) wroteLocked(f *feed, s *Section) {
	p.mu.stats.Written += uint64(len(s.Changes))
	f.wrote(s)
	f.rate.add(p.cfg.Now(), int(f.owned))
	p.mu.stats.Durable += f.owned
	for i := range s.Dead {
		p.deadLocked(f, &s.Dead[i])
	}
	f.moved(s.Through)
	p.reportLocked(f)
}

// refuseLocked decides what becomes of a change that the sink refuses. It reports false if
// the section has nothing that could be refused.
func (p *Pump) refuseLocked(f *feed, s *Section, e *RefusedError) bool {
	if p.awaitsLocked(f, s, e) {
		return true
	}
	if !f.refuse(s, e) {
		return false
	}
	p.mu.stats.Refused++
	return true
}

// deadLocked counts a dead letter that is now in the side table.
func (p *Pump) deadLocked(f *feed, l *DeadLetter) {
	if l.Parked {
		p.mu.stats.Parked++
		return
	}
	p.mu.stats.Dead++
	p.cfg.Logger.Error("datapump: the sink refuses a change for good; it is kept as a dead letter", "sink", p.cfg.Name,
		"partition", f.id, "seq", l.Seq, "space", l.Space, "reason", l.Reason)
}

// rejectedLocked decides what follows from a failed batch. If the sink named the
// partition, only that one is concerned; else all of them are fenced again,
// because the batch may have been written in spite of the error.
func (p *Pump) rejectedLocked(h *handover, err error) {
	var refused *RefusedError
	single := errors.As(err, &refused)
	if id, ok := culprit(err); ok {
		for i, f := range h.fed {
			switch {
			case f.id != id:
				continue
			case single && p.refuseLocked(f, &h.batch.Sections[i], refused):
				p.recoveredLocked() // a sink that refuses a change works
			default:
				p.refusedLocked(f, err)
			}
			return
		}
	}
	p.mu.stats.Failures++
	p.failedLocked(err)
	for _, f := range h.fed {
		f.state, f.err = Fencing, err
	}
}

// culprit returns the partition that an error of Apply is about.
func culprit(err error) (space.PartitionID, bool) {
	var (
		alone   *PartitionError
		gap     *GapError
		foreign *ForeignError
		refused *RefusedError
	)
	switch {
	case errors.As(err, &refused):
		return refused.Partition, true
	case errors.As(err, &alone):
		return alone.Partition, true
	case errors.As(err, &gap):
		return gap.Partition, true
	case errors.As(err, &foreign):
		return foreign.Partition, true
	}
	return 0, false
}
