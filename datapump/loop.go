package datapump

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	firstMeanBytes = 128 // guess of a change's size before the first is seen
	changeOverhead = 32  // bytes of a change beside key and value, about
	// probeShare is the part of a batch that a sink gets to show that it is back.
	probeShare = 16
	// minShare is the least that a partition gets of a batch that it is in.
	minShare = 16
)

// run is the pump's goroutine: rounds as long as there is something ready, then
// a wait for the next Notify or for the next retry that is due.
func (p *Pump) run(ctx context.Context) {
	defer close(p.done)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		feeds, pause := p.begin()
		if len(feeds) > 0 {
			p.round(ctx, feeds)
			p.end()
		}
		again := len(feeds) > 0
		if p.cfg.Ordering != nil {
			due, wait := p.stepStream(ctx)
			again, pause = again || due, sooner(pause, wait)
		}
		if again {
			continue
		}
		if p.sent != nil {
			p.land()
			p.end()
			continue
		}
		var due <-chan time.Time
		if pause > 0 {
			timer.Reset(pause)
			due = timer.C
		}
		select {
		case <-ctx.Done():
		case <-p.wake:
		case <-due:
		}
	}
	p.land()
	p.end()
	p.mu.Lock()
	feeds := p.mu.ready
	for _, f := range p.mu.feeds {
		feeds = append(feeds, f)
	}
	p.mu.Unlock()
	for _, f := range feeds {
		p.abandon(f)
	}
}

// begin returns the feeds to look at now, or how long to wait for the next one;
// 0 is until somebody calls.
func (p *Pump) begin() (feeds []*feed, pause time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.paused {
		return nil, 0
	}
	now := p.cfg.Now()
	if pause = p.mu.sink.wait(now); pause > 0 {
		return nil, pause
	}
	pause = sooner(
		p.awakeLocked(p.mu.asleep, func(f *feed) *breaker { return &f.retry }, now),
		p.awakeLocked(p.mu.owing, func(f *feed) *breaker { return &f.owed.retry }, now),
	)
	feeds, wait := p.ripeLocked(now)
	pause = sooner(pause, wait)
	p.mu.busy = p.sent != nil || len(feeds) > 0
	return feeds, pause
}

// sooner returns the shorter of two pauses, of which 0 is none.
func sooner(a, b time.Duration) time.Duration {
	if a == 0 || b > 0 && b < a {
		return b
	}
	return a
}

// ripeLocked takes the feeds out of the ready list that are not to wait, and once there
// is one of them all whose changes have gathered for half of the time: otherwise each
// would come to have a batch of its own. If there is none it returns when the first one
// will be.
func (p *Pump) ripeLocked(now time.Time) (feeds []*feed, wait time.Duration) {
	linger := p.linger()
	most := time.Duration(0)
	for _, f := range p.mu.ready {
		most = max(most, f.gathered(now, linger))
	}
	if most < linger {
		if len(p.mu.ready) == 0 {
			return nil, 0
		}
		return nil, linger - most
	}
	ready := p.mu.ready
	p.mu.ready = nil
	for _, f := range ready {
		if f.gathered(now, linger) < linger/2 {
			p.mu.ready = append(p.mu.ready, f)
			continue
		}
		f.queued = false
		feeds = append(feeds, f)
	}
	return feeds, 0
}

// end tells how far feeds have come.
func (p *Pump) end() {
	for _, w := range p.reached {
		p.cfg.OnDurable(w)
	}
	p.reached = p.reached[:0]
	p.mu.Lock()
	p.mu.busy = p.sent != nil
	p.movedLocked()
	p.mu.Unlock()
}

// round does what the feeds need: each is fenced if it must be, at most one
// resync goes on by one step, and the changes of the others become one batch.
// Those that did not fit come first in the next round. Once the sink has a batch, the
// feed that fitted into it in part comes before any other, and whoever had all the room
// there was and has more comes last.
//
// The sink is called for one thing at a time. While it writes a batch that was full, the
// next one is made of the changes of others.
func (p *Pump) round(ctx context.Context, feeds []*feed) {
	p.stepBulk(ctx, feeds)
	limit := p.limit(len(feeds))
	p.next.clear()
	var left []*feed
	stepped := false
	for i, f := range feeds {
		if f.sent {
			left = append(left, f)
			continue
		}
		if !p.look(f) {
			continue
		}
		if f.state != Following && !p.free() {
			left = append(left, feeds[i:]...)
			break
		}
		if (f.state == Fencing || f.state == Fenced) && !p.fence(ctx, f) {
			left = append(left, feeds[i:]...)
			break // the sink is in trouble: nobody else is tried now
		}
		switch {
		case f.state == Resyncing && stepped, f.state == Following && limit.full():
			left = append(left, f)
		case f.state == Resyncing:
			stepped = true
			p.stepResync(ctx, f)
			left = append(left, f)
		case f.state == Following && p.cfg.Ordering == nil:
			switch p.gather(f, &limit) {
			case gathered:
				p.next.fed = append(p.next.fed, f)
			case noRoom:
				left = append(left, f)
			}
		}
		p.sleep(f)
	}
	p.requeue(left)
	p.land()
	p.send(ctx)
	if !limit.full() {
		p.land() // more gathers meanwhile
	}
}

// look brings a feed up to date with its partition and reports whether there
// may be something to do for it now.
func (p *Pump) look(f *feed) bool {
	if p.cfg.Ordering != nil {
		p.heedHost(f)
	}
	now := p.cfg.Now()
	came := now
	if at := f.notified.Swap(0); at != 0 {
		came = time.Unix(0, at)
	}
	last := f.src.Describe().Last
	p.mu.Lock()
	removed := f.removed
	f.heedLocked()
	if f.saw(last); f.backlog() > 0 {
		f.lag.came(last, came)
	}
	if f.state == Following && f.owed.tries(now) {
		f.state = Resyncing
	}
	p.mu.Unlock()
	if removed {
		p.abandon(f)
		return false
	}
	return !p.sleep(f) && f.state != Stopped
}

// sleep reports whether a feed has to wait for its retry, and arranges for it.
func (p *Pump) sleep(f *feed) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f.retry.wait(p.cfg.Now()) == 0 {
		return false
	}
	if !f.removed {
		p.mu.asleep[f] = struct{}{}
	}
	return true
}

// requeue puts what was left over in front of what asked meanwhile.
func (p *Pump) requeue(left []*feed) {
	p.mu.Lock()
	defer p.mu.Unlock()
	asked := p.mu.ready
	p.mu.ready = nil
	for _, f := range asked {
		f.queued = false
	}
	for _, f := range left {
		p.enqueueLocked(f)
	}
	for _, f := range asked {
		if !f.queued {
			f.queued = true
			p.mu.ready = append(p.mu.ready, f)
		}
	}
}

// limit is what is left of a batch.
type limit struct {
	changes, bytes int
	share          int // changes of one partition
}

func (l *limit) full() bool { return l.changes <= 0 || l.bytes <= 0 }

// limit returns the limits of a batch that several feeds want to be in. As long as rows
// need others, all partitions go on side by side: then most find what they need.
func (p *Pump) limit(feeds int) limit {
	l := limit{p.cfg.BatchChanges, p.cfg.BatchBytes, p.cfg.BatchChanges}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cfg.Now().Sub(p.awaited) < time.Minute {
		l.share = max(minShare, l.changes/feeds)
	}
	if p.mu.sink.state(p.cfg.Now()) == BreakerHalfOpen {
		l.changes, l.bytes = max(1, l.changes/probeShare), max(1, l.bytes/probeShare)
	}
	return l
}

// fence asks the sink how far it has come. It reports false if the sink as a
// whole is in trouble.
func (p *Pump) fence(ctx context.Context, f *feed) bool {
	d := f.src.Describe()
	ctx, cancel := context.WithTimeout(ctx, p.cfg.CallTimeout)
	defer cancel()
	standing, err := p.cfg.Sink.Fence(ctx, d.fence(f.id))
	return p.takeFence(ctx, f, &d, standing, err)
}

// takeFence acts on the sink's answer to a fence, and reports what fence does.
func (p *Pump) takeFence(ctx context.Context, f *feed, d *Description, standing Standing, err error) bool {
	if err == nil {
		err = p.skipToBase(ctx, f, d, &standing)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	f.epoch, f.told = d.Epoch, told{}
	if p.stream != nil {
		p.stream.synced = false
	}
	if err != nil {
		return p.refusedLocked(f, err)
	}
	f.stands(&standing)
	if f.owed.doubtful {
		f.state = Resyncing
		return true
	}
	if f.owed.due {
		p.mu.owing[f] = struct{}{}
	}
	f.passed(standing.Seq)
	if f.fenced(standing.Seq); f.backlog() == 0 {
		p.recoveredLocked()
	}
	p.reportLocked(f)
	return true
}

// recoveredLocked records that the sink works.
func (p *Pump) recoveredLocked() {
	p.mu.sink.succeed()
	p.mu.err = nil
}

// reportLocked records that a feed's watermark may have moved.
func (p *Pump) reportLocked(f *feed) {
	f.lag.durable(f.watermark)
	if p.cfg.OnDurable != nil && !f.removed {
		p.reached = append(p.reached, Watermark{f.id, f.history, f.watermark})
	}
}

// refusedLocked decides what follows from an error about one feed. It reports
// false if the trouble is the sink's.
func (p *Pump) refusedLocked(f *feed, err error) bool {
	before := f.state
	_, able := p.cfg.Sink.(Resyncer)
	own := f.refused(err, refusal{
		now: p.cfg.Now(), chance: p.cfg.Chance(), takeover: p.cfg.Takeover || f.owed.takeover, resync: able, origin: f.src.Describe().Origin,
	})
	p.mu.stats.Failures++
	if !own {
		p.failedLocked(err)
	}
	level := slog.LevelWarn
	if f.state == Fenced {
		// Leaders change, and a replica that replays its log is of an old epoch until it
		// has applied what its sink has long had. An alarm tells if changes pile up.
		level = slog.LevelDebug
	}
	if foreign, ok := errors.AsType[*ForeignError](err); ok && p.cfg.Takeover && foreign.Stored.History.IsZero() {
		level = slog.LevelDebug // an empty store is filled, as on most members after a restore
	}
	if f.state != before && f.state != Fencing {
		p.cfg.Logger.Log(context.Background(), level, "datapump: "+f.state.String(), "sink", p.cfg.Name, "partition", f.id,
			"epoch", f.epoch, "seq", f.last, "error", err)
	}
	return own
}

// failedLocked counts trouble of the sink as a whole. An alarm tells of it when it
// lasts.
func (p *Pump) failedLocked(err error) {
	if len(p.mu.feeds) == 0 {
		return // nobody would hear any more that the sink works
	}
	p.mu.sink.fail(p.cfg.Now(), p.cfg.Chance())
	p.mu.err = err
}

type gathering uint8

const (
	nothing gathering = iota
	gathered
	noRoom
)

// gather adds what a feed has above its watermark to the batch, as far as there
// is room.
func (p *Pump) gather(f *feed, room *limit) gathering {
	at := len(p.next.changes)
	most := min(room.changes, room.share)
	read, err := f.src.Read(p.next.changes, f.watermark, min(room.bytes, most*p.mu.meanBytes))
	changes := read[at:]
	for i := range changes {
		if changes[i].Apart {
			changes[i].More = 0 // for a sink it is a command of its own
		}
	}
	// What was read may be of a leader that came after the fence. The sink has to
	// know that epoch: by it, stores of different histories are compared.
	if f.src.Describe().Epoch > f.epoch {
		p.mu.Lock()
		f.state = Fencing
		p.mu.Unlock()
		return noRoom
	}
	switch {
	case errors.Is(err, space.ErrTrimmed):
		p.trimmed(f)
		return noRoom
	case errors.Is(err, space.ErrAhead):
		return nothing
	case err != nil:
		panic("datapump: a changelog fails with " + err.Error())
	case len(changes) == 0:
		return nothing
	}
	changes = changes[:f.cut(changes)]
	n := cutBetweenCommands(changes, most, at == 0)
	if f.first = n == 0; f.first {
		return noRoom
	}
	changes = changes[:n]
	p.next.changes = read[:at+n]
	size := 0
	for i := range changes {
		size += len(changes[i].Key) + len(changes[i].Value) + len(changes[i].Element) + changeOverhead
	}
	room.changes -= n
	room.bytes -= size
	end := changes[n-1]
	s := Section{
		Partition: f.id, History: f.history, Epoch: f.epoch,
		After: f.watermark, Through: end.Seq, Clock: end.At, Settled: f.settled,
	}
	f.owned = p.owned(changes, s.Through-s.After)
	changes, err = p.wanted(changes)
	if err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.refusedLocked(f, &PartitionError{Partition: f.id, Err: err})
		return nothing
	}
	s.Changes, s.Dead = f.split(p.omitStructures(changes), p.cfg.Now())
	if len(f.held)+len(f.added) > p.cfg.MaxHeld {
		p.overheld(f)
		return nothing
	}
	if !p.cfg.EveryChange {
		p.fold(f, &s)
	}
	p.mu.Lock()
	p.mu.stats.Read += uint64(n)
	p.mu.meanBytes = max(1, (7*p.mu.meanBytes+size/n)/8)
	p.mu.Unlock()
	p.next.batch.Sections = append(p.next.batch.Sections, s)
	return gathered
}

// fold folds a section, apart from the changes that a refusal has put under suspicion.
func (p *Pump) fold(f *feed, s *Section) {
	all := len(s.Changes)
	if f.suspect != 0 || len(f.plain) > 0 {
		s.Changes, _ = p.folder.fold(s.Changes, f.plainly)
	} else {
		s.Changes, _ = p.folder.fold(foldElements(s.Changes), nil)
	}
	s.Folded = len(s.Changes) < all
}

// wanted leaves out the changes of spaces that the sink does not get. That one is
// dropped every sink hears: who has heard of it cannot be known any more.
func (p *Pump) wanted(changes []space.Change) ([]space.Change, error) {
	if p.cfg.Wants == nil {
		return changes, nil
	}
	kept := changes[:0]
	for i := 0; i < len(changes); {
		command := changes[i:whole(changes, i)]
		i += len(command)
		from := len(kept)
		for j := range command {
			wants, err := p.wants(&command[j])
			if err != nil {
				return nil, err
			}
			if wants {
				kept = append(kept, command[j])
			}
		}
		for j := from; j < len(kept); j++ {
			kept[j].More = len(kept) - 1 - j
		}
	}
	clear(changes[len(kept):])
	return kept, nil
}

// overheld makes a partition wait that holds too many keys back. What the sink
// has refused last it is asked again, since it may be put right meanwhile.
func (p *Pump) overheld(f *feed) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f.state, f.err, f.reasons = Fencing, ErrTooManyHeld, nil
	f.retry.fail(p.cfg.Now(), p.cfg.Chance())
}

// cutBetweenCommands returns how many changes to take: at most limit, and never
// part of a command. A first command beyond the limit is taken all the same.
func cutBetweenCommands(changes []space.Change, limit int, first bool) int {
	if len(changes) <= limit {
		return len(changes)
	}
	for n := limit; n > 0; n-- {
		if changes[n-1].More == 0 {
			return n
		}
	}
	if !first {
		return 0
	}
	n := max(1, limit)
	for changes[n-1].More != 0 {
		n++
	}
	return n
}
