package view

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// commandBytes and roundBytes bound the updates in one command, and in all commands of a round.
	commandBytes = 128 << 10
	roundBytes   = 2 << 20
	// commitTimeout bounds one round.
	commitTimeout = 5 * time.Second
	// commitRetry is the pause after a failed command, and how often a member with pending writes
	// checks whether it has become their leader.
	commitRetry = 50 * time.Millisecond
	// flushIdle is how long after its last commit a leader tells its followers of it.
	flushIdle = 2 * time.Millisecond
)

// committer proposes the pending writes of the partitions that this member leads. It works in rounds,
// with one command in flight for each partition, so that a failed command is never overtaken.
type committer struct {
	e       *eventual
	member  Member
	cursors []commitCursor
	first   int // the partition with which the next round begins, so that none starves

	batches   []pending.Batch
	proposals []Proposal
}

// commitCursor is how far a partition is known to have committed the log.
type commitCursor struct {
	history  space.History
	position uint64
	tag      []byte
}

func newCommitter(e *eventual) *committer {
	return &committer{e: e, member: e.v.set.cfg.Member, cursors: make([]commitCursor, len(e.v.parts))}
}

func (c *committer) run() {
	e, unflushed := c.e, false
	timer := time.NewTimer(0)
	defer timer.Stop()
	for e.v.ctx.Err() == nil {
		added, timeout := e.added.Changed(), timer.C
		switch c.collect(); {
		case len(c.proposals) > 0:
			if unflushed = true; c.commit() {
				continue
			}
			added = nil
			timer.Reset(commitRetry)
		case unflushed:
			timer.Reset(flushIdle)
		case e.pendingBytes.Load() > 0:
			timer.Reset(commitRetry)
		default:
			timeout = nil
		}
		select {
		case <-added:
		case <-e.v.ctx.Done():
		case <-timeout:
			if unflushed {
				unflushed = false
				ctx, cancel := context.WithTimeout(e.v.ctx, commitTimeout)
				c.member.Flush(ctx)
				cancel()
			}
		}
	}
}

// collect builds the commands of the next round.
func (c *committer) collect() {
	e, now, size := c.e, c.e.v.set.clock.now(), 0
	clear(c.batches)
	clear(c.proposals)
	c.batches, c.proposals = c.batches[:0], c.proposals[:0]
	e.mu.Lock()
	defer e.mu.Unlock()
	for range c.cursors {
		if size >= roundBytes {
			return
		}
		id, cursor := space.PartitionID(c.first), &c.cursors[c.first]
		c.first = (c.first + 1) % len(c.cursors)
		if !e.log.Pending(id) {
			continue
		}
		history, leads := c.member.Leads(id)
		if !leads {
			continue
		}
		if cursor.history != history { // another history may lack what the last one had
			*cursor = commitCursor{history: history, tag: space.TagOf(id, len(c.cursors))}
		}
		if b := e.log.Propose(id, cursor.position, commandBytes); len(b.Updates) > 0 {
			c.batches = append(c.batches, b)
			c.proposals = append(c.proposals, Proposal{Partition: id, History: history, Command: space.MergeCommand(e.v.def.ID, cursor.tag, now, b.Updates)})
			size += len(b.Updates)
		}
	}
}

// commit proposes the round, and reports whether any command succeeded.
func (c *committer) commit() (progress bool) {
	e := c.e
	ctx, cancel := context.WithTimeout(e.v.ctx, commitTimeout)
	defer cancel()
	c.member.Commit(ctx, &e.v.def, c.proposals)
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := range c.proposals {
		p := &c.proposals[i]
		var result space.MergeResult
		if p.Err == nil {
			result, p.Err = space.DecodeMergeResult(p.Reply)
		}
		if p.Err != nil || result.Done == 0 {
			e.v.set.cfg.Logger.Debug("pending writes are proposed again", "space", e.v.def.Name, "partition", p.Partition, "err", p.Err)
			continue
		}
		c.cursors[p.Partition].position, progress = c.batches[i].Position(result.Done), true
		e.collisions, e.dropped = e.collisions+int64(result.Collisions), e.dropped+int64(result.Dropped)
		e.estimator.Collided(result.Collisions, e.v.set.clock.now())
		if result.Dropped > 0 {
			e.droppedAt = e.v.set.clock.elapsed()
		}
	}
	return progress
}
