package resp

import (
	"cmp"
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// optimisticTries is how often a command tries a compare-and-swap before it waits in the queue of its contended key.
const optimisticTries = 2

// txnReplies buffers the encoded replies of an overlay transaction until it commits.
type txnReplies struct {
	encoded []byte
	// ends holds the end offset of each command's reply in encoded. A local command has an empty
	// reply here, because it runs after the commit.
	ends         []int
	errorReplies []string
	messages     []*pubsub.Message
	lookups      lookupCounts
	across       bool // the transaction has used several partitions
}

// Write implements io.Writer.
func (x *txnReplies) Write(b []byte) (int, error) {
	if len(x.encoded)+len(b) > txnReplyBytes {
		return 0, errTxnReplyLimit
	}
	x.encoded = append(x.encoded, b...)
	return len(b), nil
}

// size returns the bytes of the replies and messages.
func (x *txnReplies) size() int {
	n := len(x.encoded)
	for _, m := range x.messages {
		n += len(m.Payload)
	}
	return n
}

// execOnOverlay runs a transaction on an overlay and writes the reply to EXEC.
func (cs *connState) execOnOverlay(commands []Command, watches []watchedKey) {
	x, err := cs.commit(commands, watches)
	cs.replyExec(commands, x, err)
}

// replyExec writes the reply to EXEC, and runs the local commands of a transaction that has committed.
func (cs *connState) replyExec(commands []Command, x *txnReplies, err error) {
	if err != nil {
		cs.replyTxnError(err)
		return
	}
	cs.beginExecReply(commands)
	start := 0
	for i, end := range x.ends {
		if end > start {
			if protocol.WriteEncoded(cs.out, x.encoded[start:end]); x.encoded[start] == '-' {
				cs.commands.commandStats.Fail(cs.commands.statsID(commands[i]))
			}
		} else {
			spec, _ := cs.commands.table.Resolve(commands[i])
			a, exec := cs.commands.actions[spec], cs.counts.current
			cs.counts.current = commandRef{id: a.id, ran: true}
			a.local(cs, commands[i])
			cs.counts.current = exec
		}
		start = end
	}
}

// execOneOnOverlay runs one command that must be atomic as its own transaction.
func (cs *connState) execOneOnOverlay(c Command) { cs.replyOne(cs.commit([]Command{c}, nil)) }

// queueContended runs a command whose compare-and-swap keeps losing as a transaction, which waits for its turn.
func (cs *connState) queueContended(c Command) {
	if cs.overlay != nil || cs.inEventual() {
		cs.error(textTryAgain)
		return
	}
	cs.execOneOnOverlay(c)
}

// replyOne replies for a transaction of one command.
func (cs *connState) replyOne(x *txnReplies, err error) {
	if err != nil {
		cs.replyTxnError(err)
		return
	}
	protocol.WriteEncoded(cs.out, x.encoded)
}

// replyTxnError replies for a transaction that was aborted or whose outcome is unknown.
func (cs *connState) replyTxnError(err error) {
	switch {
	case errors.Is(err, errWatched):
		cs.out.NullArray()
	case errors.Is(err, grid.ErrIndeterminate):
		cs.fail(err)
	case errors.Is(err, errTxnConflict), errors.Is(err, grid.ErrConflict), errors.Is(err, grid.ErrLocked):
		cs.error(textTryAgain)
	default:
		cs.fail(err)
	}
}

// commit runs a transaction on an overlay, retries it after conflicts, and returns the replies of
// the attempt that committed. After an error other than ErrIndeterminate, nothing has taken effect.
func (cs *connState) commit(commands []Command, watches []watchedKey) (x *txnReplies, err error) {
	err = cs.commands.grid.Transact(cs.txnContext(cs.portTxn(commands, watches), len(watches) == 0), func(tx *grid.Tx) (err error) {
		x, err = cs.buildOverlay(tx, commands, watches)
		return err
	})
	if e, ok := errors.AsType[*space.Error](err); ok && e.Code == space.CodeTooLarge {
		if e.Detail == "" { // the overlay has checked the sizes of values, so this is about elements
			return nil, structop.ErrTooManyEdits
		}
		err = &space.Error{Code: e.Code, Detail: e.Detail, Hint: "split it; nothing was changed"}
	}
	return cs.committed(x, err)
}

// committed completes a transaction, unless its commit has failed.
func (cs *connState) committed(x *txnReplies, err error) (*txnReplies, error) {
	if err != nil {
		return nil, err
	}
	cs.commands.transactions.Count(x.across)
	cs.afterCommit(x)
	return x, nil
}

// afterCommit has the effects outside the grid, which an attempt must not have because it may be discarded.
func (cs *connState) afterCommit(x *txnReplies) {
	cs.lookups.add(x.lookups)
	for _, text := range x.errorReplies {
		cs.countError(cs.counts.deferred(), text)
	}
	for _, m := range x.messages {
		// Wait fails only if the connection or the member is closing, and then nobody gets the reply.
		_, _ = cs.commands.bus.Send(m).Wait(cs.ctx)
	}
}

// txnContext returns the context for a transaction of the grid.
func (cs *connState) txnContext(port *hosting.PortTxn, unversioned bool) context.Context {
	options := hosting.Options{Txn: port, Unversioned: unversioned}
	if cs.labelsWrites() {
		options.Labeler = cs.overlayLabel
	}
	return hosting.WithOptions(cs.ctx, options)
}

// buildOverlay makes one attempt: it runs the commands on a new overlay and passes the resulting
// changes to tx, without committing them.
func (cs *connState) buildOverlay(tx *grid.Tx, commands []Command, watches []watchedKey) (*txnReplies, error) {
	if cs.beginAttempt(); !cs.followsUncommitted {
		cs.functions = functionView{}
	}
	x := cs.acquireOverlay(tx)
	replies, err := cs.fillOverlay(x, commands, watches)
	x.release() // not after a panic, which may have left it in any state
	return replies, err
}

// fillOverlay is buildOverlay for a given overlay.
func (cs *connState) fillOverlay(x *txnOverlay, commands []Command, watches []watchedKey) (*txnReplies, error) {
	for _, w := range watches {
		if err := x.checkWatch(w); err != nil {
			return nil, err
		}
	}
	replies, w := &txnReplies{}, &x.writer
	protocol.Reuse(w, replies)
	w.SetProto(cs.out.Proto())
	defer func(before lookupCounts) { // only the attempt that commits counts
		replies.lookups, cs.lookups.lookupCounts = cs.lookups.lookupCounts, before
		if cs.forwarded != nil { // its port does not learn of them
			cs.commands.lookups.take(&replies.lookups)
		}
	}(cs.lookups.lookupCounts)
	cs.lookups.lookupCounts = lookupCounts{}
	defer func(out *Writer, batch opBatch, db int) {
		cs.out, cs.batch, cs.overlay, cs.declined = out, batch, nil, nil
		cs.session.Select(db)
	}(cs.out, cs.batch, cs.session.DB())
	cs.out, cs.batch, cs.overlay, cs.declined = w, x, x, &x.declined
	for _, c := range commands {
		cs.runOnOverlay(c)
		if err := cmp.Or(x.failed, cs.declined.outage, w.Flush()); err != nil {
			return nil, err
		}
		replies.ends = append(replies.ends, len(replies.encoded))
	}
	replies.errorReplies, replies.messages, replies.across = x.errorReplies, x.messages, x.spansPartitions()
	return replies, x.finish()
}

// runOnOverlay runs one command on the overlay. A local command is deferred until after the commit,
// but SELECT still changes the database for the commands that follow it.
func (cs *connState) runOnOverlay(c Command) {
	spec, _ := cs.commands.table.Resolve(c)
	cs.beginCommand(spec, c)
	switch a := cs.commands.actions[spec]; {
	case a.takesSteps(c):
		a.onOverlay(cs, c)
	case a.stage != nil:
		a.stage(cs, c)
		cs.flush()
	default:
		cs.applySelect(c)
	}
}
