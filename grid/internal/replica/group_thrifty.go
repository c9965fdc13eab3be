package replica

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/sys/thrifty"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// readerReportInterval is the least time between two requests in which a follower tells its leader that readers wait.
const readerReportInterval = 5 * time.Millisecond

// appendPacer pauses the replication to a busy group's slower follower, as package thrifty decides. The zero value is ready.
type appendPacer struct {
	resume wake.Notifier
	hedge  *time.Timer // used only by the proposer

	mu     sync.Mutex
	policy thrifty.Policy
}

// beginRound makes a pause end if the round takes too long. endRound must follow.
func (a *appendPacer) beginRound(now time.Time) {
	a.mu.Lock()
	after, paused := a.policy.Overdue(now)
	a.mu.Unlock()
	switch {
	case !paused:
	case a.hedge == nil:
		a.hedge = time.AfterFunc(after, a.resume.Notify)
	default:
		a.hedge.Reset(after)
	}
}

func (a *appendPacer) endRound(took time.Duration, load int, voters []thrifty.Follower) {
	if a.hedge != nil {
		a.hedge.Stop()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.policy.Round(time.Now(), took, load, voters)
}

func (a *appendPacer) acknowledged(id raft.ServerID, term, index uint64) {
	a.mu.Lock()
	changed := a.policy.Acknowledged(thrifty.Follower(id), term, index)
	a.mu.Unlock()
	if changed {
		a.resume.Notify()
	}
}

// reading ends the pause in progress, because a reader waits for a follower.
func (a *appendPacer) reading() {
	a.mu.Lock()
	a.policy.Reading(time.Now())
	a.mu.Unlock()
	a.resume.Notify()
}

// pause blocks raft's goroutine for a follower that has just been sent the log up to index, if that follower is the slower one.
// Raft's next request then has all entries that were appended meanwhile.
func (a *appendPacer) pause(ctx context.Context, id raft.ServerID, index uint64, log raft.LogStore) {
	resume := a.resume.Changed()
	a.mu.Lock()
	pauses := a.policy.Pauses(time.Now(), thrifty.Follower(id))
	a.mu.Unlock()
	if !pauses {
		return
	}
	// A follower that is behind needs every request. The round of an entry that it lacks may also be overdue already.
	if last, err := log.LastIndex(); err != nil || last > index {
		return
	}

	timer := time.NewTimer(thrifty.Pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-resume:
	case <-ctx.Done():
	}
}

// appendOtherVoters appends the voters other than this replica. It appends none for a log in memory, whose rounds are cheap.
func (g *Group) appendOtherVoters(dst []thrifty.Follower) []thrifty.Follower {
	in := g.current.Load()
	if in == nil || g.cfg.Storage.ring != nil {
		return dst
	}
	for _, s := range in.servers() {
		if s.Suffrage == raft.Voter && s.Address != in.trans.self {
			dst = append(dst, thrifty.Follower(s.ID))
		}
	}
	return dst
}

// ExpectFollowerReads makes a leader send its entries to all followers now, because readers wait for their replicas. It does
// not block.
func ExpectFollowerReads(g *Group) { g.pacer.reading() }

// reportReaders tells a leader that readers wait for an entry that this follower lacks, in case it is paused. The request for a
// read index serves for that, and its answer is not needed.
func (g *Group) reportReaders(n *commitNotice) {
	now, last := time.Now(), g.reads.reported.Load()
	if last != nil && now.Sub(*last) < readerReportInterval || !g.reads.reported.CompareAndSwap(last, &now) {
		return
	}
	if b := g.cfg.Transport.readIndexBatcher(member(n.leader)); b != nil {
		q := readIndexQuery{group: g.cfg.ID, target: n.leader, from: g.cfg.Self.raftID(), term: n.at.term, follower: true}
		b.link.t.start(func() { _, _ = b.link.readIndex(maxReadIndexTimeout, []readIndexQuery{q}) })
	}
}
