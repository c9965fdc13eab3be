package datapump

import (
	"context"
	"errors"
	"time"
)

const (
	// partsPatience is for how long a resync in parts goes on after it came further last:
	// other members may be writing what it lacks.
	partsPatience = time.Minute
	// partsPause is how long it rests when nothing helps but that others come further.
	partsPause = 5 * time.Second

	// stalledPatience replaces partsPatience in an ordered sink once no resync is writing. Its stream waits for all resyncs,
	// so no other row will change, and it retries dead letters by itself.
	stalledPatience = 2 * time.Second

	minHalvings = 32
	maxHalvings = 1 << 13 // finds every entry among some thousand
)

var errParts = errors.New("datapump: entries wait for rows of other partitions, which are being written (nothing to do; what does not come becomes a dead letter)")

// resyncObserver is an InParts that knows of the resyncs of other partitions, on all members.
type resyncObserver interface {
	// OthersWriting reports whether one of them has entries that it has not tried yet.
	OthersWriting(ctx context.Context) (bool, error)
}

// parts is how far a resync in parts has come.
type parts struct {
	waiting  int // entries that the sink does not take yet
	moved    time.Time
	halvings int  // for the next time
	stalled  bool // the last pass has written nothing, and no other resync was writing
}

// patience returns how long the resync goes on after it came further last.
func (x *parts) patience() time.Duration {
	if x.stalled {
		return stalledPatience
	}
	return partsPatience
}

// came takes note of what is left at now and returns how long to wait.
func (x *parts) came(waiting int, now time.Time) time.Duration {
	further := x.waiting == 0 || waiting < x.waiting
	x.waiting = waiting
	switch {
	case further:
		x.moved = now
	case x.halvings < maxHalvings:
		x.halvings = max(minHalvings, 2*x.halvings)
	default:
		return partsPause
	}
	return awaitEvery
}

// finishResync puts a resync in force that has all its entries. If some of them need rows
// of other partitions, it does so again once those have been written too.
func (p *Pump) finishResync(ctx context.Context, f *feed) {
	r := f.resync
	sink, able := r.sink.(InParts)
	now := p.cfg.Now()
	if r.parts.waiting > 0 && p.resyncsOthers(f) {
		r.parts.moved = now
		p.restResync(f, awaitEvery)
		return
	}
	if !able || r.parts.waiting > 0 && now.Sub(r.parts.moved) > r.parts.patience() {
		p.endResync(f, r.sink.Finish(ctx, r.dead))
		return
	}
	waiting, err := sink.FinishPart(ctx, r.dead, r.parts.halvings)
	if err != nil || waiting == 0 {
		p.endResync(f, err)
		return
	}
	pause := r.parts.came(waiting, p.cfg.Now())
	r.parts.stalled = pause == partsPause && p.waitsAlone(ctx, sink)
	if r.parts.stalled {
		pause = awaitEvery
	}
	p.restResync(f, pause)
}

// waitsAlone reports whether nothing will write the rows that a resync waits for.
func (p *Pump) waitsAlone(ctx context.Context, sink InParts) bool {
	o, ok := sink.(resyncObserver)
	if !ok || p.cfg.Ordering == nil {
		return false
	}
	writing, err := o.OthersWriting(ctx)
	return err == nil && !writing
}

// restResync has a resync go on after a pause.
func (p *Pump) restResync(f *feed, pause time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f.err, f.retry.until = errParts, p.cfg.Now().Add(pause)
}

// resyncsOthers reports whether this pump has entries of other partitions to write.
func (p *Pump) resyncsOthers(f *feed) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, o := range p.mu.feeds {
		if o != f && o.state == Resyncing && (o.resync == nil || !o.resync.written) {
			return true
		}
	}
	return false
}
