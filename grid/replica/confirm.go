package replica

import (
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// quorumChecker makes reads linearizable: it asks the voters whether they are still
// at the term in which this replica leads.
//
// A voter whose current term is T has not helped to elect a leader of a later
// term. So if a majority says so in answer to a question that was asked after a
// read, then no later leader can have answered a command before the read; and
// the leader of T had applied everything that it, or any leader before it, had
// answered. Answers to earlier questions, heartbeats among them, prove nothing
// of the kind: they may have been under way while the majority moved on.
//
// Readers share questions. One round is asked at a time; those who come while
// it is on its way wait for the next, which begins after they came.
type quorumChecker struct {
	g      *Group
	ctx    context.Context // ends with close
	cancel context.CancelFunc

	mu struct {
		sync.Mutex
		running bool
		next    *quorumRound                 // that has not begun; nil while nobody waits for it
		asking  map[raft.ServerID]*termProbe // by voter with a goroutine: what to ask next, nil for nothing
	}
}

// quorumRound is one question to all voters and its outcome.
type quorumRound struct {
	done chan struct{} // closed at the end; term and err are set before
	term uint64        // in which this replica led
	err  error
}

// termProbe is what one round asks a voter. A voter that is slow skips the
// questions of rounds that others have settled meanwhile.
type termProbe struct {
	term    uint64
	answers chan<- bool // with room for all
}

func newQuorumChecker(g *Group) *quorumChecker {
	c := &quorumChecker{g: g}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.mu.asking = make(map[raft.ServerID]*termProbe)
	return c
}

// close ends the round in progress and lets no other begin.
func (c *quorumChecker) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel()
}

// Confirm makes a read linearizable that was made on this replica's state while
// it led in term, after the read: it returns nil if that state was the newest
// when Confirm was called. The term is Leading's, noted before the read.
//
// It blocks for one exchange with a majority of the voters, up to two when
// others are confirming; a group with one voter needs none. NotLeaderError means
// that the read must be made elsewhere, ErrIndeterminate that nothing is
// confirmed; ErrIndeterminate comes with ctx's error when ctx ended first.
func (g *Group) Confirm(ctx context.Context, term uint64) error {
	in := g.current.Load()
	if term == 0 || g.leading.Load() != term || !in.leadsIn(term) {
		return in.notLeader()
	}
	if g.onlyVoter(in) {
		return nil // Nobody else could have been elected.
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
		return in.notLeader() // It led before and leads again; the read was made in between.
	}
	return r.err
}

// LeadsAlone tells whether this replica leads in term and is the only voter, so that Confirm
// would ask nobody. It does not block.
func (g *Group) LeadsAlone(term uint64) bool {
	in := g.current.Load()
	return term != 0 && g.leading.Load() == term && in.leadsIn(term) && g.onlyVoter(in)
}

func (g *Group) onlyVoter(in *instance) bool {
	voters := in.voters()
	return len(voters) == 1 && voters[0] == g.cfg.Self.raftID()
}

// AtTerm tells whether this replica's raft is at term. It is the answer to
// another member's Confirm, and does not block.
func (g *Group) AtTerm(term uint64) bool {
	in := g.current.Load()
	// An instance that ends may have a successor already, at a later term.
	if !in.acquire() {
		return false
	}
	defer in.release()
	return in.raft.CurrentTerm() == term
}

// join returns the round that begins next, nil after close.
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

// run asks one round after the other while somebody waits.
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

// checkQuorum finds out whether this replica still leads, and in which term.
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
		// The voters changed under the question. Majorities of two sets of
		// voters have a member in common if the sets are one change apart, and
		// there may have been more than one change.
	}
}

// pollVoters asks voters whether they are at term and waits until a majority has said
// so, or cannot any more.
func (c *quorumChecker) pollVoters(voters []raft.ServerID, term uint64) bool {
	self := c.g.cfg.Self.raftID()
	answers := make(chan bool, len(voters))
	missing, open := len(voters)/2+1, 0
	for _, id := range voters {
		if id == self {
			missing-- // It has just looked.
			continue
		}
		if c.g.acks.rolledBack(id) {
			continue // It may have forgotten a later term.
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

// queueProbe has a voter asked, at once or after what it is being asked.
func (c *quorumChecker) queueProbe(id raft.ServerID, q termProbe) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, running := c.mu.asking[id]
	c.mu.asking[id] = &q
	if !running {
		c.g.wg.Go(func() { c.probeLoop(id) })
	}
}

// probeLoop asks one voter while there are questions.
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
