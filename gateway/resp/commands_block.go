package resp

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// Blocking commands. A blocked client is known only to its member, which tells it when to try again: see
// structop.Waiters. It holds nothing in the grid, so a failover or its own death leaves nothing to clean up.

const (
	// noWait is the timeout of a command that does not block. A timeout of 0 has no limit.
	noWait time.Duration = -1
	// blockedRetryPause follows a try that has failed for a passing reason, such as an election.
	blockedRetryPause = 50 * time.Millisecond

	textTimeoutNegative = "ERR timeout is negative"
)

// The reasons why a wait ends without an element.
var (
	errWaitTimeout = errors.New("resp: the wait has timed out")
	errUnblocked   = errors.New("resp: the wait was ended by CLIENT UNBLOCK")
	errClientGone  = errors.New("resp: the wait has ended with the connection")
)

// blockingCommand is a command that can wait for elements.
type blockingCommand interface {
	// try makes one attempt, and writes no reply. blocked says that it is not the first. If turn is not nil, the
	// attempt may take elements freely only from its key, because others may be ahead at the other keys.
	try(cs *connState, blocked bool, turn *waitTurn) (done bool, err error)
	// demand says what the command waits for.
	demand() structop.Demand
	// undo gives back what the last try has taken.
	undo(cs *connState) error
}

// waitTurn is the turn of a blocked client at one of its keys.
type waitTurn struct {
	key    []byte
	waiter *structop.Waiter
}

// blockedClients are the connections of a port that wait for elements.
type blockedClients struct {
	waiters structop.Waiters
	queued  atomic.Int64 // those that have their places among the waiters

	mu      sync.Mutex
	cancels map[uint64]context.CancelCauseFunc // by session
}

func (b *blockedClients) add(id uint64, cancel context.CancelCauseFunc) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cancels == nil {
		b.cancels = map[uint64]context.CancelCauseFunc{}
	}
	b.cancels[id] = cancel
}

// end ends the wait of a session, and reports whether it had one.
func (b *blockedClients) end(id uint64, cause error) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	cancel, ok := b.cancels[id]
	if ok {
		cancel(cause)
		delete(b.cancels, id)
	}
	return ok
}

func (b *blockedClients) count() int64 { return b.queued.Load() }

func clientUnblock(cs *connState, c Command) {
	a, cause := &argReader{rest: c.Args[3:]}, errWaitTimeout
	a.failIf(len(a.rest) > 1, textSubcommandSyntax(c))
	if a.word("ERROR") {
		cause = errUnblocked
	} else if a.more() && !a.word("TIMEOUT") {
		a.fail("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
	}
	id, ok := integer(c.Args[2])
	if a.failIf(!ok, textNotInteger); a.refusal != "" {
		cs.error(a.refusal)
		return
	}
	cs.replyBool(cs.commands.blocked.end(uint64(id), cause), nil)
}

// timeoutSeconds parses the timeout of a blocking pop.
func (a *argReader) timeoutSeconds(arg []byte) time.Duration {
	seconds, ok := parseFloat(arg)
	a.failIf(!ok, "ERR timeout is not a float or out of range")
	a.failIf(seconds < 0, textTimeoutNegative)
	a.failIf(seconds*1000 >= math.MaxInt64, "ERR timeout is out of range")
	if a.refusal != "" {
		return 0
	}
	return milliseconds(int64(math.Ceil(seconds * 1000)))
}

// await tries a command until it is done, and then returns true for the caller to reply. Otherwise it writes a null
// array or an error itself, or ends the connection if the client has closed its side. Inside a transaction it tries only once.
func (cs *connState) await(c Command, keys [][]byte, timeout time.Duration, b blockingCommand) bool {
	done, err := b.try(cs, false, nil)
	if !done && timeout != noWait && cs.overlay == nil && (err == nil || isPassing(err)) {
		err = cs.block(c, keys, timeout, b, err != nil)
		done = err == nil
	}
	switch {
	case done:
	case err == nil, errors.Is(err, errWaitTimeout):
		cs.out.NullArray()
	case errors.Is(err, errUnblocked):
		cs.error("UNBLOCKED client unblocked via CLIENT UNBLOCK")
	case errors.Is(err, errClientGone) && cs.commands.isDraining():
		cs.error(textUnblocked)
	case errors.Is(err, errClientGone): // a client that still reads would report a reply as an error
		cs.session.Close()
	default:
		cs.failRequest(err, nil)
	}
	return done
}

// isDraining reports whether the port is shutting down.
func (h *Commands) isDraining() bool {
	server := h.server.Load()
	return server != nil && server.draining.Load()
}

// isPassing reports whether a try has had no effect, and may succeed if it is repeated.
func isPassing(err error) bool {
	return !errors.Is(err, grid.ErrIndeterminate) &&
		(errors.Is(err, grid.ErrUnavailable) || errors.Is(err, grid.ErrLocked) || errors.Is(err, grid.ErrConflict))
}

// block waits until a command is done, and otherwise returns why it is not. failed says that its first try has failed.
func (cs *connState) block(c Command, keys [][]byte, timeout time.Duration, b blockingCommand, failed bool) error {
	connected, done := cs.waiting()
	defer done()
	ctx, stop := cs.waitLimits(connected, c, timeout)
	defer stop()
	// A pop that was cancelled halfway would lose its element.
	defer cs.setContext(cs.setContext(context.WithoutCancel(cs.ctx)))
	err := cs.retry(ctx, keys, b, failed)
	if connected.Err() == nil || errors.Is(err, grid.ErrIndeterminate) {
		return err
	}
	if err == nil {
		defer cs.asMember()() // the user may have only the right to take
		if err := b.undo(cs); err != nil {
			cs.commands.config.Logger.Error("an element that was popped for a disconnected client could not be put back",
				"command", string(c.Name()), "error", err)
			return nil
		}
	}
	return errClientGone
}

// waitLimits returns a context that also ends at the timeout, by CLIENT UNBLOCK, and when the user loses the right
// to the command.
func (cs *connState) waitLimits(ctx context.Context, c Command, timeout time.Duration) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(cmp.Or(timeout, math.MaxInt64), func() { cancel(errWaitTimeout) })
	cs.commands.blocked.add(cs.session.ID(), cancel)
	unwatch, unwatchSite := func() {}, cancelWhenReplaced(cs.commands.grid, cancel)
	if who := cs.login.who; who != nil {
		spec, _ := cs.commands.table.Resolve(c)
		need, db := cs.commands.actions[spec].need, cs.session.DB()
		ctx, unwatch = who.While(ctx, func() error { return need.each(spec, c, db, who.May) })
	}
	return ctx, func() {
		unwatch()
		unwatchSite()
		timer.Stop()
		cs.commands.blocked.end(cs.session.ID(), nil)
	}
}

// retry tries a command in each of its turns, and after every passing error. It keeps its place in the queues
// throughout.
func (cs *connState) retry(ctx context.Context, keys [][]byte, b blockingCommand, failed bool) error {
	id, err := cs.structureSpace()
	for ; isPassing(err); id, err = cs.structureSpace() {
		if failed = true; !backoff.Pause(ctx, blockedRetryPause) {
			return context.Cause(ctx)
		}
	}
	if err != nil {
		return err
	}
	blocked := &cs.commands.blocked
	waiter := blocked.waiters.Join(id, keys, b.demand())
	defer waiter.Leave()
	blocked.queued.Add(1)
	defer blocked.queued.Add(-1)
	for ; ctx.Err() == nil; failed = true {
		done := false
		if failed {
			done, err = b.try(cs, true, nil)
		}
		if !done && err == nil {
			err = waiter.Wait(ctx, func(key []byte) (bool, error) { return b.try(cs, true, &waitTurn{key, waiter}) })
		}
		if !isPassing(err) {
			return err
		}
		backoff.Pause(ctx, blockedRetryPause)
	}
	return context.Cause(ctx)
}

// structureSpace returns the space of the selected database, which it creates if need be, or an error if that cannot
// hold structures.
func (cs *connState) structureSpace() (space.ID, error) {
	db := cs.session.DB()
	id, err := cs.spaceOf(db)
	if isNotFound(err) {
		id, err = cs.createSpace(db)
	}
	if err != nil || cs.spaces.hashLimits[db] > 0 {
		return id, err
	}
	def, err := cs.commands.grid.Describe(cs.ctx, databaseName(db))
	return id, cmp.Or(err, cs.checkLevel(), def.CheckStructures())
}
