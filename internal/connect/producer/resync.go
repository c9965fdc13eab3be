package producer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
)

// snapshotCommitBytes is how many bytes of messages a snapshot buffers before it commits them. A
// smaller partition is replaced in one commit.
const snapshotCommitBytes = 1 << 20

var errResyncOver = fmt.Errorf("%w: this resync is over", datapump.ErrFenced)

// resync sends a snapshot of one partition: first the resets, then the entries. Every commit but the
// last marks the partition as incomplete. A resync is valid while it is in Sink.resyncs.
type resync struct {
	sink     *Sink
	target   datapump.Target
	plan     *plan
	buffered int // bytes of messages in the open commit
}

// BeginResync implements datapump.Resyncer.
func (s *Sink) BeginResync(ctx context.Context, to datapump.Target) (datapump.Resync, error) {
	if err := s.acquire(ctx); err != nil {
		return nil, err
	}
	defer s.unlock()
	m := s.state.partition(to.Partition).mark
	if err := m.admit(to.History, to.Epoch); err != nil {
		return nil, err
	}
	if r := s.resyncs[to.Partition]; r != nil {
		if err := r.plan.mark.admit(to.History, to.Epoch); err != nil {
			return nil, err
		}
	}
	if m.History == to.History {
		m.epoch = to.Epoch
		s.deferMark(to.Partition, m)
	}
	p := s.newPlan()
	p.begin(to.Partition)
	p.mark = mark{Position: space.Position{History: to.History}, epoch: to.Epoch, settled: m.settled, incomplete: true, lost: m.lost}
	p.snapshot = max(to.Seq, 1)
	if err := p.addResets(); err != nil {
		return nil, &datapump.PartitionError{Partition: to.Partition, Err: err}
	}
	r := &resync{sink: s, target: to, plan: p}
	s.resyncs[to.Partition] = r
	return r, nil
}

// acquire takes the sink's lock if the resync is still valid.
func (r *resync) acquire(ctx context.Context) error {
	err := r.sink.acquire(ctx)
	if err == nil && r.sink.resyncs[r.target.Partition] != r {
		r.sink.unlock()
		return errResyncOver
	}
	return err
}

// Write implements datapump.Resync.
func (r *resync) Write(ctx context.Context, def *space.Definition, entries []space.Entry) error {
	if err := r.acquire(ctx); err != nil {
		return err
	}
	defer r.sink.unlock()
	p := r.plan
	messages, err := r.encode(def, entries)
	if err != nil {
		return err
	}
	own := *def
	known := knownSpace{&own, p.spaces[def.ID].sent || len(messages) > 0}
	if known.sent != p.spaces[def.ID].sent || p.spaces[def.ID].def == nil {
		p.setSpace(def.ID, known)
	}
	return r.send(messages)
}

// send adds messages to the plan, and executes the commits that are full.
func (r *resync) send(messages []Message) error {
	p := r.plan
	for _, m := range messages {
		if len(p.open.messages) >= r.sink.cfg.Log.MaxMessages() || r.buffered >= snapshotCommitBytes {
			p.seal()
			r.buffered = 0
		}
		p.open.messages = append(p.open.messages, m)
		r.buffered += len(m.Key) + len(m.Value)
	}
	sealed := p.sealed
	p.sealed = nil
	return r.commit(sealed)
}

// encode returns the messages of entries. They do not alias the entries.
func (r *resync) encode(def *space.Definition, entries []space.Entry) (messages []Message, err error) {
	p := r.plan
	p.now = time.Now()
	if p.mark.lost && p.spaces[def.ID].def == nil {
		reset := broker.ResetChange(def.ID, p.snapshot)
		if messages, err = p.encode(messages, def, &reset); err != nil {
			return nil, &datapump.PartitionError{Partition: p.id, Err: errors.Unwrap(err)} // no entry is at fault
		}
	}
	for i := range entries {
		c := broker.SnapshotChange(def.ID, &entries[i])
		if reason := r.sink.rejected[datapump.LetterID{Partition: p.id, Seq: c.Seq}]; reason != nil {
			return nil, &datapump.RefusedError{Partition: p.id, Seq: c.Seq, Err: reason}
		}
		c.Key, c.Value = bytes.Clone(c.Key), bytes.Clone(c.Value)
		if messages, err = p.encode(messages, def, &c); err != nil {
			return nil, err
		}
	}
	return messages, nil
}

// Finish implements datapump.Resync.
func (r *resync) Finish(ctx context.Context, dead []datapump.DeadLetter) error {
	if err := r.acquire(ctx); err != nil {
		return err
	}
	defer r.sink.unlock()
	p := r.plan
	delete(r.sink.resyncs, p.id)
	for _, l := range r.sink.state.partition(p.id).letters {
		p.open.updates[letterKey(p.id, l.Seq)] = nil
		p.letterBytes -= len(l.Change) + letterOverhead
	}
	for i := range dead {
		if err := p.addLetter(&dead[i]); err != nil {
			return &datapump.PartitionError{Partition: p.id, Err: err}
		}
	}
	p.mark.Seq, p.mark.incomplete, p.mark.lost = r.target.Seq, false, false
	p.end()
	return r.commit(p.commits())
}

// commit executes commits.
func (r *resync) commit(commits []commit) error { return r.startAgain(r.sink.commit(commits...)) }

// startAgain passes on an error. An entry that is rejected only now may be of an earlier Write, so
// the resync fails, and the next one refuses the entry in time.
func (r *resync) startAgain(err error) error {
	if refused, ok := errors.AsType[*datapump.RefusedError](err); ok {
		r.sink.rejected[datapump.LetterID{Partition: refused.Partition, Seq: refused.Seq}] = refused.Err
		delete(r.sink.resyncs, r.target.Partition)
		return &datapump.PartitionError{Partition: refused.Partition, Err: fmt.Errorf("the snapshot starts again without a rejected entry: %w", refused.Err)}
	}
	return err
}

// Abort implements datapump.Resync.
func (r *resync) Abort() {
	r.sink.lock <- struct{}{}
	defer r.sink.unlock()
	if r.sink.resyncs[r.target.Partition] == r {
		delete(r.sink.resyncs, r.target.Partition)
	}
}
