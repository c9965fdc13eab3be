package replica

import (
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// quorumChecker makes reads linearizable with a read quorum check, like raft's ReadIndex: it asks
// the voters whether they are still at the term in which this replica leads.
//
// A voter whose current term is T has not helped to elect a leader of a later term. If a quorum
// reports T in reply to a probe that was sent after a read, no later leader can have acknowledged a
// command before that read. The leader of T had also applied everything that it or an earlier
// leader had acknowledged, so the read was current. Replies to earlier requests, including
// heartbeats, prove nothing: they may have been in flight while the quorum moved to a later term.
//
// Checks are batched. One round is in flight at a time, and readers that arrive meanwhile share the
// next round, which starts after their reads.
type quorumChecker struct {
	g      *Group
	ctx    context.Context // canceled by close
	cancel context.CancelFunc

	mu struct {
		sync.Mutex
		running bool
		next    *quorumRound                 // not started yet; nil if no reader is waiting
		asking  map[raft.ServerID]*termProbe // next probe for each voter that has a probeLoop; nil if none
	}
}

// quorumRound is one quorum check and its result.
type quorumRound struct {
	done chan struct{} // closed after term and err are set
	term uint64        // the term in which this replica led
	err  error
}

// termProbe is one round's request to one voter. A slow voter skips the probes of rounds that the
// other voters have decided in the meantime.
type termProbe struct {
	term    uint64
	answers chan<- bool // buffered for all voters
}

func newQuorumChecker(g *Group) *quorumChecker {
	c := &quorumChecker{g: g}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.mu.asking = make(map[raft.ServerID]*termProbe)
	return c
}

// close cancels the round in progress and prevents new ones.
func (c *quorumChecker) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel()
}

// Confirm makes a read of this replica's state linearizable (a read quorum check, like raft's
// ReadIndex). Get term from Leading before the read, and call Confirm after it. A nil result means
// that the state was still current when Confirm was called.
//
// Confirm blocks for one round trip to a quorum of the voters, or up to two if another check is
// already in flight. A group with a single voter needs none. After a NotLeaderError, retry the read
// on another replica. ErrIndeterminate means that the read is not confirmed; it also wraps ctx's
// error if ctx ended first.
func (g *Group) Confirm(ctx context.Context, term uint64) error {
	in := g.current.Load()
	if term == 0 || g.leading.Load() != term || !in.leadsIn(term) {
		return in.notLeader()
	}
	if g.onlyVoter(in) {
		return nil // No other replica can have been elected.
	}
	r := g.confirm.join()
	if r == nil {
		return ErrGroupClosed
	}
	select {
	case <-r.done:
	case <-ctx.Done():
		return indeterminate(ctx.Err())
	}
	if r.err == nil && r.term != term {
		return in.notLeader() // The replica was re-elected; the read belongs to the earlier term.
	}
	return r.err
}

// LeadsAlone reports whether this replica leads in term and is the only voter, in which case
// Confirm needs no network round trip. It does not block.
func (g *Group) LeadsAlone(term uint64) bool {
	in := g.current.Load()
	return term != 0 && g.leading.Load() == term && in.leadsIn(term) && g.onlyVoter(in)
}

func (g *Group) onlyVoter(in *instance) bool {
	voters := in.voters()
	return len(voters) == 1 && voters[0] == g.cfg.Self.raftID()
}

// AtTerm reports whether this replica's current term is term. It answers another member's Confirm,
// and does not block.
func (g *Group) AtTerm(term uint64) bool {
	in := g.current.Load()
	// An instance that is shutting down may already have a successor at a later term.
	if !in.acquire() {
		return false
	}
	defer in.release()
	return in.raft.CurrentTerm() == term
}

// join returns the next round to start, or nil after close.
func (c *quorumChecker) join() *quorumRound {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return nil
	}
	if c.mu.next == nil {
		c.mu.next = &quorumRound{done: make(chan struct{})}
	}
	if !c.mu.running {
		c.mu.running = true
		c.g.wg.Go(c.run)
	}
	return c.mu.next
}

// run runs rounds back to back while readers are waiting.
func (c *quorumChecker) run() {
	for {
		c.mu.Lock()
		r := c.mu.next
		c.mu.next = nil
		c.mu.running = r != nil
		c.mu.Unlock()
		if r == nil {
			return
		}
		r.term, r.err = c.checkQuorum()
		close(r.done)
	}
}

// checkQuorum verifies that this replica still leads, and returns its term.
func (c *quorumChecker) checkQuorum() (uint64, error) {
	in, term := c.g.current.Load(), c.g.leading.Load()
	for {
		if term == 0 || !in.leadsIn(term) {
			return 0, in.notLeader()
		}
		voters := in.voters()
		confirmed := c.pollVoters(voters, term)
		switch {
		case c.ctx.Err() != nil:
			return 0, ErrGroupClosed
		case !in.leadsIn(term):
			return 0, in.notLeader()
		case !confirmed:
			return 0, ErrIndeterminate
		case slices.Equal(voters, in.voters()):
			return term, nil
		}
		// The voters changed during the round, so retry. The quorums of two configurations are only
		// guaranteed to overlap if they are one change apart, and there may have been several
		// changes.
	}
}

// pollVoters asks voters whether they are at term. It returns true once a quorum has confirmed, and
// false once a quorum has become impossible.
func (c *quorumChecker) pollVoters(voters []raft.ServerID, term uint64) bool {
	self := c.g.cfg.Self.raftID()
	answers := make(chan bool, len(voters))
	missing, open := len(voters)/2+1, 0
	for _, id := range voters {
		if id == self {
			missing-- // The caller has just checked this replica's term.
			continue
		}
		if c.g.acks.rolledBack(id) {
			continue // A rolled-back voter may have forgotten a later term.
		}
		open++
		c.queueProbe(id, termProbe{term, answers})
	}
	for missing > 0 && missing <= open {
		select {
		case yes := <-answers:
			open--
			if yes {
				missing--
			}
		case <-c.ctx.Done():
			return false
		}
	}
	return missing <= 0
}

// queueProbe sends a probe to a voter, immediately or after the probe that is in flight to it.
func (c *quorumChecker) queueProbe(id raft.ServerID, q termProbe) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, running := c.mu.asking[id]
	c.mu.asking[id] = &q
	if !running {
		c.g.wg.Go(func() { c.probeLoop(id) })
	}
}

// probeLoop sends probes to one voter until none is queued.
func (c *quorumChecker) probeLoop(id raft.ServerID) {
	for {
		c.mu.Lock()
		q := c.mu.asking[id]
		if q == nil {
			delete(c.mu.asking, id)
			c.mu.Unlock()
			return
		}
		c.mu.asking[id] = nil
		c.mu.Unlock()
		yes, err := c.g.cfg.Transport.Confirm(c.ctx, member(id), []ConfirmItem{{Group: c.g.cfg.ID, Target: id, Term: q.term}})
		q.answers <- err == nil && yes[0]
	}
}
