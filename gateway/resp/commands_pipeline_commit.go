package resp

import (
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// Group commit for pipelines. The scripts and MULTI blocks that a connection has already sent, and the plain commands
// between them, run in order as the steps of one transaction of the grid: see hosting.PortTxn. Each has an overlay of
// its own on the writes of those before it, and so has its own limits, reply, labels and messages.
//
//   - If one fails as a whole or breaks a constraint, those before it commit. It then is the first of the next attempt, and
//     if it fails there too, it runs alone. So every such error comes from the ordinary route.
//   - One that blocked clients come before ends the shared commit too: see commands_block_order.go.
//   - After a conflict all run again.
//   - If the commit is refused, nothing has taken effect, and all run one by one.
//   - If its outcome is unknown, each gets that error, and none runs again.

const (
	// No further transaction begins once sharedRunTime has passed since the first has run, or once the replies have
	// sharedReplyBytes. The time is well below that for which the queue of a contended key waits.
	sharedRunTime    = 25 * time.Millisecond
	sharedReplyBytes = 1 << 20
)

// errEndsSharedCommit ends a shared commit before the transaction that returns it.
var errEndsSharedCommit = errors.New("resp: the transaction must wait for the commit of those before it")

// shareCommit runs transactions at the start of a pipeline with one commit, and returns the number of commands that it
// has answered. If that is 0, nothing has taken effect, and the first apart commands must be dispatched one by one.
func (cs *connState) shareCommit(pipeline []Command) (answered, apart int) {
	txns := cs.planSharedCommit(pipeline)
	if txns == nil {
		return 0, 1
	}
	cs.finishTimed()
	_, cs.lastSpec = cs.commands.table.lookup(pipeline[0])
	cs.session.setCommand(cs.lastSpec)
	if cs.mayMeetWaiters() {
		cs.yieldToWaiters(txns[0].commands()...)
	}
	replies, err := cs.commitShared(txns)
	cs.announceWrites()
	switch {
	case err == nil, errors.Is(err, grid.ErrIndeterminate):
		for i, x := range replies {
			cs.replyShared(txns[i], x, err)
			answered += len(txns[i].sent)
		}
		cs.recordTimed()
		return answered, 1
	case len(replies) == 0 && !errors.Is(err, grid.ErrUnavailable): // the first has failed by itself
		return 0, 1
	}
	for _, t := range txns {
		apart += len(t.sent)
	}
	return 0, apart
}

// commitShared runs and commits the first or all of txns. It returns the replies of those that the last attempt has
// included in its commit, also with an error.
func (cs *connState) commitShared(txns []pipelinedTxn) (replies []*txnReplies, err error) {
	var all []Command
	for _, t := range txns {
		all = append(all, t.commands()...)
	}
	port := cs.portTxn(all, nil)
	port.Steps = len(txns)
	var firstRan time.Time
	bytes := 0
	defer func() { cs.followsUncommitted = false }()
	err = cs.commands.grid.Transact(cs.txnContext(port, true), func(tx *grid.Tx) error {
		if cs.followsUncommitted = port.Step > 0; !cs.followsUncommitted {
			replies, bytes = replies[:0], 0
		} else if bytes >= sharedReplyBytes || time.Since(firstRan) >= sharedRunTime || cs.mustYield(txns[port.Step].commands()) {
			return errEndsSharedCommit
		}
		x, err := cs.buildOverlay(tx, txns[port.Step].commands(), nil)
		if err != nil {
			return err
		}
		if replies, bytes = append(replies, x), bytes+x.size(); port.Step == 0 {
			firstRan = time.Now()
		}
		return nil
	})
	return replies[:port.Included], err
}

// replyShared answers and counts the commands of a transaction, as dispatch would have. err is that of the commit.
func (cs *connState) replyShared(t pipelinedTxn, x *txnReplies, err error) {
	if cs.commands.monitored() {
		cs.show(t.sent...)
	}
	for i, c := range t.sent {
		spec, _ := cs.commands.table.Resolve(c)
		cs.counts.begin()
		a, last := cs.commands.actions[spec], i == len(t.sent)-1
		cs.lastSpec, cs.counts.current.op, cs.counts.current.id, cs.counts.current.ran = spec, a.op, a.id, true
		if i == 0 || last { // replyExec adds those between
			cs.addTimed(a.id, c)
		}
		switch {
		case !last && i == 0:
			cs.out.OK()
		case !last:
			cs.out.Status("QUEUED")
		case t.kind == pipelinedMulti:
			x, err = cs.committed(x, err)
			cs.replyExec(t.commands(), x, err)
		case t.kind == pipelinedPlain && err == nil: // it does not count as a transaction
			cs.afterCommit(x)
			cs.replyOne(x, nil)
		default:
			cs.replyOne(cs.committed(x, err))
		}
		cs.counts.dispatched()
	}
}
