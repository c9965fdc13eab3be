package datapump

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// resync is one replacement of what the sink holds of a partition, between steps.
type resync struct {
	sink   Resync
	target Target
	next   func() (resyncStep, bool)
	stop   func()

	entries   int  // written so far
	written   bool // all are
	parts     parts
	dead      []DeadLetter // entries that the sink has refused
	deadBytes int
}

// finishShare is how many entries a sink puts in force within one CallTimeout, at the
// least. Finish is one call for all of them, and gets as much more time as there are
// more: with a fixed limit a large partition would be written again and again.
const finishShare = 50_000

// finishTimeout bounds Finish.
func (r *resync) finishTimeout(call time.Duration) time.Duration {
	return call * time.Duration(1+r.entries/finishShare)
}

// step returns what comes next. After the end it holds on to the image no longer.
func (r *resync) step() (resyncStep, bool) {
	if r.written {
		return resyncStep{}, false
	}
	step, more := r.next()
	if !more {
		r.stop()
		r.next, r.stop, r.written = nil, func() {}, true
	}
	return step, more
}

// maxResyncDead bounds the dead letters of one resync, which are kept in memory
// until its end.
const maxResyncDead = 64 << 20

// resyncStep is what one call of the sink gets, or why there is no more to get.
type resyncStep struct {
	def     *space.Definition
	entries []space.Entry
	skipped []space.Change // instead of entries: see skipWriter
	// elements follow the step that had their entries.
	elements []space.Change
	err      error
}

// resyncSteps cuts what a partition holds into steps of limited size, at least one for
// each space: the image, then what it has in the archive. A step is valid until the next.
func resyncSteps(cut *Cut, wants func(space.ID) (bool, error), changes, bytes int) iter.Seq[resyncStep] {
	return func(yield func(resyncStep) bool) {
		archived := map[space.ID]*archivedEntries{}
		for _, def := range cut.Image.Definitions() {
			if wants != nil {
				wanted, err := wants(def.ID)
				if err != nil {
					yield(resyncStep{err: err})
					return
				}
				if !wanted {
					continue
				}
			}
			s := stepper{yield: yield, def: &def, changes: changes, bytes: bytes, more: true}
			var resident map[uint64]struct{}
			if cut.Image.ArchivedIn(def.ID) {
				resident = map[uint64]struct{}{}
				archived[def.ID] = &archivedEntries{def: def, resident: resident}
			}
			cut.Image.Scan(def.ID, func(e space.Entry) bool {
				if resident != nil {
					resident[e.Order] = struct{}{}
				}
				return s.add(e)
			})
			if !s.end(true) {
				return
			}
		}
		if len(archived) > 0 {
			archivedSteps(cut, archived, yield, changes, bytes)
		}
	}
}

// stepper gathers entries of one space into steps.
type stepper struct {
	yield          func(resyncStep) bool
	def            *space.Definition
	changes, bytes int
	entries        []space.Entry
	size           int
	written, more  bool
}

func (s *stepper) add(e space.Entry) bool {
	s.entries = append(s.entries, e)
	s.size += len(e.Key) + len(e.Value) + changeOverhead
	if len(s.entries) >= s.changes || s.size >= s.bytes {
		s.flush()
	}
	return s.more
}

func (s *stepper) flush() {
	s.more, s.written = s.yield(resyncStep{def: s.def, entries: s.entries}), true
	s.entries, s.size = s.entries[:0], 0
}

// end hands on what is left, of an empty space too if it must be written.
func (s *stepper) end(must bool) bool {
	if s.more && (len(s.entries) > 0 || must && !s.written) {
		s.flush()
	}
	return s.more
}

// archivedEntries is a space that has entries in the archive, and the order numbers of
// those in the image.
type archivedEntries struct {
	def      space.Definition
	resident map[uint64]struct{}
}

var errStopped = errors.New("datapump: the reader has stopped")

// archivedSteps hands on the entries that rest in a store alone. The store may be further
// than the image: what has changed since is left out, for the changes themselves follow.
func archivedSteps(cut *Cut, spaces map[space.ID]*archivedEntries, yield func(resyncStep) bool, changes, bytes int) {
	if cut.Stored == nil {
		yield(resyncStep{err: errors.New("datapump: the partition has entries in the archive, and there is none to read")})
		return
	}
	ctx, cancel := context.WithCancel(context.Background()) // ends with the loop over the steps
	defer cancel()
	var s stepper
	err := cut.Stored(ctx, cut.Image.Seq(), func(id space.ID, e *space.Entry) error {
		x := spaces[id]
		if x == nil || e.Version > cut.Image.Seq() || e.Kind.IsStructure() { // structures are never archived
			return nil
		}
		if _, here := x.resident[e.Order]; here {
			return nil
		}
		if s.def == nil || s.def.ID != id {
			if s.def != nil && !s.end(false) {
				return errStopped
			}
			s = stepper{yield: yield, def: &x.def, changes: changes, bytes: bytes, more: true}
		}
		own := *e
		own.Key, own.Value = slices.Clone(e.Key), slices.Clone(e.Value)
		if !s.add(own) {
			return errStopped
		}
		return nil
	})
	switch {
	case errors.Is(err, errStopped):
	case err != nil:
		yield(resyncStep{err: err})
	case s.def != nil:
		s.end(false)
	}
}

// trimmed records that the changelog no longer has what the sink needs.
func (p *Pump) trimmed(f *feed) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, able := p.cfg.Sink.(Resyncer)
	f.needResync(able)
	f.owed.due, f.owed.doubtful = able, able
	log := p.cfg.Logger.With("sink", p.cfg.Name, "partition", f.id, "epoch", f.epoch, "watermark", f.watermark, "seq", f.last)
	if able && f.watermark == 0 { // as the store of a member that has joined
		log.Info("datapump: filling an empty sink from a snapshot of the partition")
		return
	}
	log.Warn("datapump: " + f.state.String() + ": the changelog has been trimmed")
}

// stepResync begins the resync of a feed, or goes on with it, by one call of the
// sink.
func (p *Pump) stepResync(ctx context.Context, f *feed) {
	limit := p.cfg.CallTimeout
	if f.resync == nil {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		if err := p.beginResync(ctx, f); err != nil {
			p.endResync(f, err)
		}
		return
	}
	step, more := f.resync.step()
	if step.err != nil {
		p.endResync(f, &PartitionError{Partition: f.id, Err: step.err})
		return
	}
	if !more {
		limit = f.resync.finishTimeout(limit)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if !more {
		p.finishResync(ctx, f)
		return
	}
	f.resync.entries += len(step.entries) + len(step.skipped) + len(step.elements)
	var err error
	switch {
	case step.skipped != nil:
		err = f.resync.sink.(skipWriter).WriteSkipped(ctx, step.def, step.skipped)
	case step.elements != nil:
		err = WriteElements(ctx, f.resync.sink, step.def, step.elements)
	default:
		err = p.writeStep(ctx, f, step.def, step.entries)
	}
	if err != nil {
		p.endResync(f, err)
	}
}

// writeStep writes entries and makes dead letters of those that the sink refuses.
func (p *Pump) writeStep(ctx context.Context, f *feed, def *space.Definition, entries []space.Entry) error {
	err := f.resync.sink.Write(ctx, def, entries)
	var refused *RefusedError
	if err == nil || !errors.As(err, &refused) || len(entries) == 0 {
		return err
	}
	at := slices.IndexFunc(entries, func(e space.Entry) bool { return e.Version == refused.Seq })
	switch {
	case at < 0 && len(entries) > 1:
		// It does not say which: each half by itself.
		half := len(entries) / 2
		if err := p.writeStep(ctx, f, def, entries[:half]); err != nil {
			return err
		}
		return p.writeStep(ctx, f, def, entries[half:])
	case at < 0:
		at = 0
	}
	if err := p.refuseEntry(f, def.ID, &entries[at], refused); err != nil {
		return err
	}
	if at > 0 {
		if err := p.writeStep(ctx, f, def, entries[:at]); err != nil {
			return err
		}
	}
	return p.writeStep(ctx, f, def, entries[at+1:])
}

// refuseEntry makes a dead letter of an entry: the change that would write it.
func (p *Pump) refuseEntry(f *feed, id space.ID, e *space.Entry, refused *RefusedError) error {
	c := space.Change{
		Seq: e.Version, Op: space.Written, Space: id, Kind: e.Kind, Key: e.Key, Value: e.Value, Order: e.Order,
		Deadline: e.Deadline, Attempts: e.Attempts, Stamp: e.Stamp,
	}
	l := DeadLetter{
		Seq: e.Version, Space: id, Key: slices.Clone(e.Key), Change: c.Append(nil), Reason: cutReason(refused.Err), At: p.cfg.Now(),
	}
	r := f.resync
	r.dead = append(r.dead, l)
	if r.deadBytes += len(l.Change) + len(l.Key); r.deadBytes > maxResyncDead || len(r.dead) > p.cfg.MaxHeld {
		return &PartitionError{Partition: f.id, Err: ErrTooManyHeld}
	}
	return nil
}

func (p *Pump) beginResync(ctx context.Context, f *feed) error {
	cut, err := f.src.Cut(ctx)
	if err != nil {
		return &PartitionError{Partition: f.id, Err: err}
	}
	d := f.src.Describe()
	target := Target{
		Fence: Fence{Partition: f.id, History: d.History, Origin: d.Origin, Epoch: d.Epoch},
		Seq:   cut.Image.Seq(), Clock: cut.Clock,
	}
	r, err := p.cfg.Sink.(Resyncer).BeginResync(ctx, target)
	if err != nil {
		return err
	}
	next, stop := iter.Pull(func(yield func(resyncStep) bool) {
		if p.yieldSkipped(f, r, cut.Image, yield) {
			resyncSteps(&cut, p.cfg.Wants, p.cfg.BatchChanges, p.cfg.BatchBytes)(p.withElements(cut.Image, yield))
		}
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	f.resync = &resync{sink: r, target: target, next: next, stop: stop}
	f.epoch = d.Epoch
	return nil
}

// endResync records the end of a resync, with the error that ended it early.
func (p *Pump) endResync(f *feed, err error) {
	r := f.resync
	if err != nil {
		p.abandon(f)
	} else {
		r.stop()
	}
	f.resync = nil
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil || errors.Is(err, ErrSettled) { // the image is in force, with letters that the pump has to ask for
		f.owed.done()
	} else {
		f.owed.failed(err, p.cfg.Now(), p.cfg.Chance())
		if !errors.Is(err, ErrTooManyHeld) {
			f.awaiting.imaged = time.Time{}
		}
	}
	if err != nil {
		// Whatever the sink said, it is asked again how far it has come.
		if p.refusedLocked(f, err); f.state == Resyncing {
			f.state = Fencing
			f.retry.fail(p.cfg.Now(), p.cfg.Chance())
		}
		return
	}
	p.recoveredLocked()
	p.mu.stats.Resyncs++
	slices.SortFunc(r.dead, func(a, b DeadLetter) int { return cmp.Compare(a.Seq, b.Seq) })
	standing := Standing{Seq: r.target.Seq, Settled: f.settled}
	for i := range r.dead {
		standing.Hold(&r.dead[i])
		p.deadLocked(f, &r.dead[i])
	}
	f.isolation = isolation{}
	f.stands(&standing)
	f.moved(r.target.Seq)
	p.reportLocked(f)
	p.cfg.Logger.Debug("datapump: resynced", "sink", p.cfg.Name, "partition", f.id, "epoch", f.epoch, "seq", r.target.Seq)
}

// abandon gives up the resync of a feed, if it has one.
func (p *Pump) abandon(f *feed) {
	if r := f.resync; r != nil {
		f.resync = nil
		r.stop()
		r.sink.Abort()
	}
}
