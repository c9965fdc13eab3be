package datapump

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/merge"
)

const (
	// An idle host asks other members for changes after minPoll, and then ever less often, down to maxPoll.
	minPoll = 2 * time.Millisecond
	maxPoll = 100 * time.Millisecond
	// hostEvery is how often a pump looks whether its member has become the host.
	hostEvery = 250 * time.Millisecond
	// waitPatience is how long the stream waits for a partition before its status says so.
	waitPatience = 5 * time.Second
	// A batch begins with firstOrderedBatch changes. It is doubled while full ones take less than half of batchTime, up to
	// orderedBatchFactor times Config.BatchChanges, and halved when one takes longer. A long transaction would hold its locks
	// and pile up versions of hot rows, and would lose much work to a failure.
	firstOrderedBatch  = 512
	minOrderedBatch    = 16
	orderedBatchFactor = 8
	batchTime          = 500 * time.Millisecond
)

// ErrBlocked is matched by the error of a sink that has waited in vain for a lock. The batch is retried without a pause.
var ErrBlocked = errors.New("datapump: the sink waits for a lock")

// OrderedSink is a Sink that can take the transactions of all partitions in commit order: see [Batch].
type OrderedSink interface {
	Sink
	// Standings returns how far the sink has come in every partition that was fenced. Held is left out.
	Standings(ctx context.Context) (map[space.PartitionID]PartitionStanding, error)
}

// PartitionStanding is a Standing together with the history that it refers to.
type PartitionStanding struct {
	Standing
	History space.History
}

// Ordering makes a pump feed an [OrderedSink] in commit order. The grid sets it.
//
// The pump of each leader then still fences and resyncs its partitions, but sends no batch. It offers its changes to
// the pump of one member, the host, which merges them and tells the others how far the sink has come.
//
// Deprecated: It is internal to the grid.
type Ordering struct {
	Sink    space.SinkID
	Leaders merge.Leaders
	// Prompt, if not nil, reports whether Config.Linger is to be ignored. It must not block.
	Prompt func() bool
}

// stream is the state of a pump that is the host. It belongs to the loop.
type stream struct {
	merger merge.Merger
	synced bool // the merger has the sink's present standings
	size   int  // of the next batch, in changes
	poll   time.Duration
	// notBefore is when the linger after the last batch ends, and untold says that the leaders have not heard of that batch.
	notBefore time.Time
	untold    bool
	// waiting is since when rounds have failed for want of a partition; zero if the last one has not.
	waiting time.Time
	// refence and resync name the partitions whose leaders must do that, after a batch has failed.
	refence, resync map[space.PartitionID]bool
	goal            barrierGoal
}

// stepStream runs one round if this member is the host. It returns how long the next one may wait: 0 until the next
// change. again says that it is due at once.
func (p *Pump) stepStream(ctx context.Context) (again bool, wait time.Duration) {
	hosts, remote := p.cfg.Ordering.Leaders.Hosting()
	if !hosts {
		p.leaveStream()
		return false, hostEvery
	}
	p.mu.Lock()
	wait = p.mu.sink.wait(p.cfg.Now())
	lingers := p.lingerLeftLocked()
	if wait == 0 && lingers > 0 && !p.stream.untold {
		wait = lingers
	}
	due := !p.mu.paused && wait == 0
	p.mu.busy, p.mu.flushed = due, p.mu.flushed && !due
	p.mu.Unlock()
	if !due {
		return false, wait
	}
	defer p.end()
	if p.stream == nil {
		p.stream = &stream{size: firstOrderedBatch}
	}
	s := p.stream
	if again, err := p.mergeRound(ctx, lingers == 0); err != nil || again {
		s.poll = 0
		p.streamFailed(err)
		return true, 0
	}
	if !remote && s.waiting.IsZero() {
		return false, 0
	}
	s.poll = min(max(2*s.poll, minPoll), maxPoll)
	return false, s.poll
}

// lingerLeftLocked returns how long the next batch has to wait. A flush ends that even if this member's partitions have
// nothing to write, because those of others may.
func (p *Pump) lingerLeftLocked() time.Duration {
	if p.stream == nil || p.mu.waiters > 0 || p.mu.flushed {
		return 0
	}
	return max(0, p.stream.notBefore.Sub(p.cfg.Now()))
}

// leaveStream forgets what a former host has buffered, and its trouble, which nobody would end any more.
func (p *Pump) leaveStream() {
	if p.stream != nil {
		p.stream = nil
		p.mu.Lock()
		defer p.mu.Unlock()
		p.recoveredLocked()
		p.movedLocked() // barriers fail now
	}
}

// mergeRound tells the leaders how far the sink has come, and collects their changes. With write, it writes those that are due.
// It reports whether another round should follow.
func (p *Pump) mergeRound(ctx context.Context, write bool) (moved bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.CallTimeout)
	defer cancel()
	s := p.stream
	if err := p.syncStream(ctx); err != nil {
		return false, err
	}
	q := &merge.Request{Sink: p.cfg.Ordering.Sink, Cursors: s.merger.Cursors()}
	for i := range q.Cursors {
		q.Cursors[i].Refence, q.Cursors[i].Resync = s.refence[space.PartitionID(i)], s.resync[space.PartitionID(i)]
	}
	s.refence, s.resync = nil, nil
	barriers := p.barriersAsked()
	reply, err := p.cfg.Ordering.Leaders.Collect(ctx, q)
	if err == nil {
		if id, missing := s.merger.Missing(reply); missing {
			err = fmt.Errorf("partition %d is not ready: it is being moved, fenced or resynced, or is stopped", id)
		}
	}
	if p.awaitPartitions(err) {
		return false, nil
	}
	if s.goal.asked == 0 {
		s.goal = barrierGoal{barriers, reply.Stamp}
	}
	if moved, s.untold = s.merger.Add(reply), false; !write {
		return true, nil
	}
	sections := s.merger.Release(s.size)
	if len(sections) == 0 {
		return p.passBarriers() || moved, nil
	}
	if err = p.writeOrdered(ctx, sections); err == nil {
		p.passBarriers()
	}
	return true, err
}

// syncStream gives the merger the sink's standings, unless it has them.
func (p *Pump) syncStream(ctx context.Context) error {
	if p.stream.synced {
		return nil
	}
	sink, ok := p.cfg.Sink.(OrderedSink)
	if !ok {
		return errors.New("datapump: the sink takes no transactions in commit order")
	}
	stored, err := sink.Standings(ctx)
	if err != nil {
		return err
	}
	standings := make([]merge.Standing, p.cfg.Ordering.Leaders.Partitions())
	for i := range standings {
		s := stored[space.PartitionID(i)]
		standings[i] = merge.Standing{History: s.History, Watermark: s.Seq, Letters: s.Letters, Parked: s.Parked}
	}
	p.stream.merger.Sync(standings)
	p.stream.synced = true
	return nil
}

// waitError is the trouble of a stream that lacks a partition. The sink is not at fault, so nothing backs off.
type waitError struct{ error }

// awaitPartitions records whether a round lacks a partition, and reports it. err says why, or is nil.
func (p *Pump) awaitPartitions(err error) bool {
	s, now := p.stream, p.cfg.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		if _, waited := errors.AsType[waitError](p.mu.err); waited {
			p.mu.err = nil
		}
		s.waiting = time.Time{}
		return false
	}
	if s.synced = false; s.waiting.IsZero() {
		s.waiting = now
	}
	if now.Sub(s.waiting) > waitPatience && p.mu.err == nil && !p.troubledLocked() {
		p.mu.err = waitError{fmt.Errorf("datapump: transactions are written in order, so all of them wait: %w", err)}
	}
	return true
}

// troubledLocked reports whether a partition has a trouble of its own, which the status must show first.
func (p *Pump) troubledLocked() bool {
	for _, f := range p.mu.feeds {
		if f.err != nil || f.state == Resyncing {
			return true
		}
	}
	return false
}

// writeOrdered hands released changes to the sink.
func (p *Pump) writeOrdered(ctx context.Context, sections []merge.Section) error {
	s := p.stream
	b := &Batch{Ordered: true, Sections: make([]Section, len(sections))}
	for i, x := range sections {
		b.Sections[i] = Section{
			Partition: x.Partition, History: x.History, Epoch: x.Epoch, After: x.After, Through: x.Through, Clock: x.Clock,
			Changes: p.omitStructures(x.Changes),
		}
	}
	began := p.cfg.Now()
	err := p.cfg.Sink.Apply(ctx, b)
	if s.untold, s.notBefore = true, (time.Time{}); err == nil && b.Changes() < s.size && !s.merger.Behind() {
		s.notBefore = began.Add(p.linger())
	}
	switch took := p.cfg.Now().Sub(began); {
	case took > batchTime:
		s.size = max(s.size/2, minOrderedBatch)
	case err == nil && took < batchTime/2 && b.Changes() >= s.size:
		s.size = min(2*s.size, orderedBatchFactor*p.cfg.BatchChanges)
	}
	if s.synced = false; err == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.recoveredLocked()
		p.mu.stats.Batches++
		p.mu.stats.Written += uint64(b.Changes())
		return nil
	}
	s.merger = merge.Merger{} // what it has released is read again
	switch id, named := culprit(err); {
	case errors.Is(err, ErrBlocked):
	case named && errors.Is(err, ErrNewSpace):
		s.resync = set(s.resync, id, true)
	default: // only a fence finds out whether the sink has been set back or has other settings
		for i := range sections {
			s.refence = set(s.refence, sections[i].Partition, true)
		}
	}
	return err
}

// streamFailed records the error of a round, if there is one.
func (p *Pump) streamFailed(err error) {
	if err == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.stats.Failures++
	if p.mu.err = err; !errors.Is(err, ErrBlocked) {
		p.mu.sink.fail(p.cfg.Now(), p.cfg.Chance())
	}
}
