package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// This file applies the advisory locks of package keylock to the commands that a leader receives.
//
//   - OpLock takes locks for a transaction, and returns the entries. It never reaches the log.
//   - A plain write waits for its turn.
//   - A command that has met a prepared transaction locks all its keys for its retry, so that no further one is
//     prepared. A change or clear by filter cannot name them, and locks the empty key, which stands for its space.
//   - A prepare or commit never waits, because its transaction may hold other locks. It is aborted with
//     CodeLocked, and its client then locks that key too.
//   - A prepare with a search is also aborted at the predicate lock of that search, which its guard would get in the way of.
//
// Clients lock one group after the other, in ascending order, so there is no cycle of waiters.

const (
	// maxLockRequests limits the requests that hold or await locks in one group. Beyond it, OpLock is
	// refused with ErrOverloaded, and plain writes do not wait.
	maxLockRequests = 16384
	// retryReservation is how long a plain write that keeps meeting prepared transactions keeps new ones
	// away from its keys. It covers the backoff until its next attempt.
	retryReservation = 2 * backoff.Max
	// Optimistic writers, such as compare-and-swap loops and the transactions of earlier releases, take no
	// locks, and lose as long as a key is never free. For optimistMemory after one of them has met a lock, a
	// leader grants none during the first freeTime of every freePeriod. These follow the wall clock, so the
	// leaders of all groups pause together.
	optimistMemory       = time.Second
	freeTime, freePeriod = 40 * time.Millisecond, 200 * time.Millisecond
)

// keyLocks is the lock state of one replica.
type keyLocks struct {
	keylock.Table
	finished wake.Notifier // a prepared transaction has given up its locks
	optimist atomic.Int64  // when an optimistic writer last met a lock, in nanoseconds since 1970
}

// yield blocks until the current free time is over, if optimistic writers need it.
func (k *keyLocks) yield(ctx context.Context) {
	now := time.Now().UnixNano()
	if left := freeTime - time.Duration(now)%freePeriod; left > 0 && time.Duration(now-k.optimist.Load()).Abs() < optimistMemory {
		ctx, cancel := context.WithTimeout(ctx, left)
		defer cancel()
		<-ctx.Done()
	}
}

func isLockRequest(c *space.Command) bool { return len(c.Ops) > 0 && c.Ops[0].Code == space.OpLock }

// lockKeys answers a request of OpLock commands, which have one owner. Their locks are granted together.
func (h *groupReplica) lockKeys(ctx context.Context, l *leadership, subs []Submission) []Outcome {
	commands, keys := make([]space.Command, len(subs)), map[keylock.Key]keylock.Mode{}
	fail := func(err error) []Outcome { return slices.Repeat([]Outcome{{Err: err}}, len(subs)) }
	for i := range subs {
		c := &commands[i]
		if space.DecodeCommand(c, subs[i].Command) != nil || !isLockRequest(c) || c.Ops[0].Txn == (space.TxnID{}) || !addLockKeys(keys, c.Ops[1:]) {
			return fail(&space.Error{Code: space.CodeInvalid, Detail: "a malformed request for locks"})
		}
	}
	first := &commands[0].Ops[0]
	switch {
	case len(keys) == 0:
		h.locks.Release(first.Txn)
		return slices.Repeat([]Outcome{{Reply: (&space.Reply{Failed: -1, Results: []space.Result{{}}}).Append(nil)}}, len(subs))
	case h.locks.Len() >= maxLockRequests:
		return fail(ErrOverloaded)
	}
	h.locks.yield(ctx)
	request, err := h.acquire(ctx, l, first.Txn, keys, first.Flags&space.FlagConfirm != 0)
	if err != nil {
		return fail(err)
	}
	outs, room := make([]Outcome, len(subs)), group.MaxFoundBytes
	for i := range subs {
		if outs[i].Reply, err = h.readLocked(ctx, l, subs[i].Partition, commands[i].Ops, &room); err != nil {
			request.Release()
			return fail(err)
		}
	}
	return outs
}

// addLockKeys adds the keys of the operations behind an OpLock, and reports whether they are well formed.
func addLockKeys(keys map[keylock.Key]keylock.Mode, ops []space.Op) bool {
	for i := range ops {
		o, mode := &ops[i], keylock.Read
		if o.Code == space.OpRead {
			mode = keylock.Exclusive
		} else if o.Code != space.OpCheck {
			return false
		}
		if len(o.Key) == 0 || len(o.Key) > space.MaxKeyBytes || len(keys) >= space.MaxOps {
			return false
		}
		keys[keylock.Key{Space: o.Space, Key: string(o.Key)}] = mode
	}
	return true
}

// acquire blocks until the locks are granted, and then until no prepared transaction is in their way or
// their lease ends. Writes that found no lock to wait for may still be on their way through the log. With
// barrier, acquire waits for those too, which costs a log round.
func (h *groupReplica) acquire(ctx context.Context, l *leadership, owner space.TxnID, keys map[keylock.Key]keylock.Mode, barrier bool) (_ *keylock.Request, err error) {
	request := h.locks.Request(owner, keys)
	if !request.Wait(ctx) {
		return nil, fmt.Errorf("%w: the caller gave up while it waited for a lock", ErrUnavailable)
	}
	defer func() {
		if err != nil {
			request.Release()
		}
	}()
	state := h.Control.State()
	for k := range keys {
		if barrier && !k.IsSearch() { // a search waits for prepared writes by itself
			err = l.Tick(ctx, state.PartitionOf(k.Space, []byte(k.Key)))
			break // the partitions of a group share one log
		}
	}
	for err == nil {
		finished, prepared := h.locks.finished.Changed(), false
		if err = h.Inspect(ctx, func() { prepared = h.anyPrepared(keys, state) }); !prepared {
			break
		}
		select {
		case <-finished:
		case <-request.Ended():
			return request, nil
		case <-ctx.Done():
			err = fmt.Errorf("%w: %w", ErrUnavailable, space.CodeLocked.Err())
		}
	}
	return request, err
}

// anyPrepared reports whether a prepared transaction would stop a commit that uses the keys.
func (h *groupReplica) anyPrepared(keys map[keylock.Key]keylock.Mode, state *State) bool {
	for k, mode := range keys {
		key := []byte(k.Key)
		p := h.FSM.Partition(state.PartitionOf(k.Space, key))
		if p != nil && (p.AboutToChange(k.Space, key) || mode == keylock.Exclusive && p.Locked(k.Space, key)) {
			return true
		}
	}
	return false
}

// readLocked returns the reply to an OpLock command. The reads are tentative, as the commit validates them.
// Entries that do not fit into room have CodeTooLarge, and the client reads those by themselves. So has a predicate lock.
func (h *groupReplica) readLocked(ctx context.Context, l *leadership, id space.PartitionID, ops []space.Op, room *int) ([]byte, error) {
	reply := space.Reply{Failed: -1, Results: make([]space.Result, len(ops))}
	gets, found := make([]Get, len(ops)-1), make([]Found, len(ops)-1)
	for i := range gets {
		gets[i], found[i].Code = Get{Partition: id, Space: ops[i+1].Space, Key: ops[i+1].Key, Settled: true}, space.CodeTooLarge
		if *room > 0 && !(keylock.Key{Key: string(gets[i].Key)}).IsSearch() {
			if err := h.read(ctx, l, &gets[i], &found[i]); err != nil {
				return nil, err
			}
		}
		*room -= len(found[i].Entry.Value)
		if reply.Results[i+1].Code = found[i].Code; found[i].Code == space.OK {
			reply.Results[i+1].Entries = []space.Entry{found[i].Entry}
		}
	}
	return reply.Append(nil), h.FoundLogged(ctx, gets, found)
}

// lockMode returns the mode in which an operation of a command uses its key, and false if it names none
// or needs no lock. Reads need one only if they are prepared, because they then outlast the command.
func lockMode(o *space.Op, prepared bool) (keylock.Mode, bool) {
	if o.Code == space.OpReadJobs {
		return keylock.Read, false
	}
	if o.Code == space.OpCheck || o.Code == space.OpCheckValue || o.Code == space.OpRead || o.Code == space.OpStructure && structure.IsRead(o.Value) {
		return keylock.Read, prepared
	}
	if prepared {
		return keylock.Exclusive, len(o.Key) > 0
	}
	return keylock.Write, len(o.Key) > 0 && o.Wait == 0
}

// blockedOp returns the first operation that a lock of another owner keeps from its key, or -1.
func (k *keyLocks) blockedOp(owner space.TxnID, ops []space.Op, prepared bool) int {
	for i := 0; i < len(ops) && k.Len() > 0; i++ {
		if mode, locks := lockMode(&ops[i], prepared); locks && k.Blocked(owner, ops[i].Space, ops[i].Key, mode) {
			return i
		}
		if prepared && ops[i].Code == space.OpCheckMatch {
			if search := keylock.SearchKey(&ops[i]); k.Blocked(owner, search.Space, []byte(search.Key), keylock.Read) {
				return i
			}
		}
		if prepared && i > 0 && ops[i].Space != ops[i-1].Space && k.Blocked(owner, ops[i].Space, nil, keylock.Exclusive) {
			return i
		}
	}
	return -1
}

// lockGate passes the commands of one Submit request through the locks.
type lockGate struct {
	locks *keyLocks
	// writes are the keys for which plain commands wait, and request is their lock.
	writes  map[keylock.Key]keylock.Mode
	request *keylock.Request
	// retry identifies a plain command that has met a prepared transaction before.
	retry space.TxnID
	// ending are the transactions whose locks end with this request.
	ending   []space.TxnID
	finishes bool
	// aborts has the replies of blocked commits, by their place in the request.
	aborts map[int][]byte
}

// pass looks at an admitted command, which has the given place in its request. It may replace the
// submission. If it returns a reply, the command must not be proposed.
func (g *lockGate) pass(place int, sub *Submission, c *space.Command) (reply []byte) {
	switch first := &c.Ops[0]; first.Code {
	case space.OpPrepare:
		return g.passPrepare(place, sub, c)
	case space.OpFinish:
		g.ending, g.finishes = append(g.ending, first.Txn), true
	default:
		retried := c.Attempt > 0 && (c.Isolated || !c.Independent)
		if retried {
			g.retry = space.TxnID{Session: c.Session, Number: c.Sequence}
		} else if g.locks.blockedOp(space.TxnID{}, c.Ops, false) < 0 {
			return nil
		}
		if slices.ContainsFunc(c.Ops, restsOnARead) && g.locks.blockedOp(space.TxnID{}, c.Ops, false) >= 0 {
			g.locks.optimist.Store(time.Now().UnixNano())
		}
		g.addWrites(c.Ops, retried)
	}
	return nil
}

// restsOnARead reports whether an operation fails if its entry has changed since the caller read it.
func restsOnARead(o space.Op) bool {
	return o.Match != 0 || o.Code == space.OpCheck || o.Code == space.OpCheckValue
}

func (g *lockGate) passPrepare(place int, sub *Submission, c *space.Command) (reply []byte) {
	owner, commits := c.Ops[0].Txn, c.Ops[0].Flags&space.FlagCommit != 0
	if commits {
		g.ending = append(g.ending, owner)
	}
	failed := g.locks.blockedOp(owner, c.Ops, !commits)
	if failed < 0 {
		return nil
	}
	if commits {
		g.abortCommit(place, sub, c, failed, space.CodeLocked)
		return nil
	}
	if c.Ops[0].Lease == TxnTime { // as from a coordinator below space.LevelSnapshots
		g.locks.optimist.Store(time.Now().UnixNano())
	}
	return abortReply(c, failed, space.CodeLocked) // the coordinator aborts, whatever an earlier attempt has prepared
}

// abortCommit makes a commit fail at one of its operations. An earlier attempt of it may have taken effect. So a
// command with the same identity goes through the log, and either gets that attempt's reply or is aborted, since
// OpStep cannot stand alone.
func (g *lockGate) abortCommit(place int, sub *Submission, c *space.Command, failed int, code space.Code) {
	substitute := c.Part(0)
	substitute.Ops = []space.Op{{Code: space.OpStep}}
	sub.Command = substitute.Append(nil)
	if g.aborts == nil {
		g.aborts = map[int][]byte{}
	}
	g.aborts[place] = abortReply(c, failed, code)
}

func abortReply(c *space.Command, failed int, code space.Code) []byte {
	abort := space.Reply{Code: space.CodeAborted, Failed: failed, Results: slices.Repeat([]space.Result{{Code: space.CodeAborted}}, len(c.Ops))}
	abort.Results[failed].Code = code
	return abort.Append(nil)
}

func (g *lockGate) addWrites(ops []space.Op, retried bool) {
	for i := range ops {
		byFilter := ops[i].Code == space.OpChangeMatch || ops[i].Code == space.OpClear
		if mode, locks := lockMode(&ops[i], false); locks || retried && (byFilter || mode == keylock.Read) {
			if g.writes == nil {
				g.writes = map[keylock.Key]keylock.Mode{}
			}
			g.writes[keylock.Key{Space: ops[i].Space, Key: string(ops[i].Key)}] = keylock.Write
		}
	}
}

// wait blocks until it is the turn of the plain writes. After an error nothing may be proposed.
func (g *lockGate) wait(ctx context.Context) error {
	if g.writes == nil || g.locks.Len() >= maxLockRequests {
		return nil
	}
	// A transaction gives up these locks at its commit, before its participants have finished. A retry that queued
	// again would get its turn at that moment each time, and meet a prepared transaction again.
	if g.request = g.locks.Renew(g.retry); g.request != nil {
		return nil
	}
	if g.request = g.locks.Request(g.retry, g.writes); !g.request.Wait(ctx) {
		return fmt.Errorf("%w: the caller gave up while transactions had locked its keys", ErrUnavailable)
	}
	return nil
}

// done releases the locks once the commands have their outcomes, and completes those.
func (g *lockGate) done(outs []Outcome) {
	for _, owner := range g.ending {
		g.locks.Release(owner)
	}
	if g.finishes {
		g.locks.finished.Notify()
	}
	for place, abort := range g.aborts {
		if reply, err := space.DecodeReply(outs[place].Reply); err == nil && reply.Code == space.CodeAborted && len(reply.Results) == 1 {
			outs[place].Reply = abort
		}
	}
	if g.request != nil && g.retry != (space.TxnID{}) && slices.ContainsFunc(outs, metLock) {
		g.request.ReleaseAfter(retryReservation)
	} else {
		g.request.Release()
	}
}

func metLock(out Outcome) bool {
	if !space.Aborted(out.Reply) {
		return false
	}
	reply, err := space.DecodeReply(out.Reply)
	return err == nil && errors.Is(reply.Err(), space.ErrLocked)
}
