package resp

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// Commands on replicated and eventual spaces.
//
// The grid runs single operations on an eventual space locally, and refuses those with a condition.
// It cannot recognize a command that this port builds from several operations, such as GETSET. So
// the port refuses those itself, before their first step.

// These operations stand for features that an eventual space lacks. They select the grid's error.
var (
	aCondition   = &space.Op{Code: space.OpWrite, Mode: space.ModeInsert}
	aTake        = &space.Op{Code: space.OpTake, Flags: space.FlagReturn}
	aTransaction = &space.Op{Code: space.OpCheck}
)

// modeCheck runs before the standalone form of a command. An error is the command's reply.
type modeCheck func(cs *connState) error

// modeChecks returns the checks by command. SET is standalone only with GET, and the EXPIRE family
// only with a condition.
func modeChecks() map[string]modeCheck {
	needs := func(op *space.Op) modeCheck {
		return func(cs *connState) error { return cs.checkMode(op) }
	}
	condition, transaction := needs(aCondition), needs(aTransaction)
	return map[string]modeCheck{
		"expire": condition, "pexpire": condition, "expireat": condition, "pexpireat": condition, "msetnx": condition,
		"getdel": needs(aTake), "getset": transaction, "set": transaction,
		"copy": transaction, "rename": transaction, "renamenx": transaction,
		"keys": syncBeforeScan, "randomkey": syncBeforeScan, "scan": syncBeforeScan,
	}
}

// checkMode returns an error if the selected database does not support op, or cannot be looked up.
func (cs *connState) checkMode(op *space.Op) error {
	if _, err := cs.spaceOf(cs.session.DB()); err != nil && !errors.Is(err, space.ErrNotFound) {
		return err
	}
	return cs.checkKnownMode(op)
}

// checkKnownMode is checkMode after spaceOf has been called for the selected database.
func (cs *connState) checkKnownMode(op *space.Op) error {
	if !cs.inEventual() {
		return nil
	}
	def := space.Definition{Name: databaseName(cs.session.DB()), Mode: space.Eventual}
	return def.CheckMode(op)
}

// inEventual reports whether spaceOf has found the selected database to be eventual.
func (cs *connState) inEventual() bool { return cs.spaces.modes[cs.session.DB()] == space.Eventual }

// syncBeforeScan waits until the member's pending writes are committed, because a scan sees only
// committed entries and clients expect to find what they have just written.
func syncBeforeScan(cs *connState) error {
	if err := cs.checkMode(&space.Op{Code: space.OpRead}); err != nil || !cs.inEventual() {
		return err
	}
	return cs.commands.grid.Sync(cs.ctx)
}

// checkValues returns an error if a value of MSET is too large for an eventual database, so that
// the command does not write the other values.
func (cs *connState) checkValues(c Command) error {
	for i := 2; i < len(c.Args); i += 2 {
		if len(c.Args[i]) > space.MaxEventualBytes {
			return cs.checkMode(&space.Op{Code: space.OpWrite, Value: c.Args[i]})
		}
	}
	return nil
}

// readContext returns the context for reads by key from a space, and for the leases in their replies.
// A port without a member has no views, and reads an eventual space from the leaders as it writes it.
func (cs *connState) readContext(id space.ID, mode space.Distribution) context.Context {
	if mode == space.Replicated && cs.readOnly || mode == space.Eventual && cs.commands.grid.Node() != nil {
		return hosting.WithOptions(cs.ctx, hosting.Options{LocalReads: id})
	}
	return cs.ctx
}

// databaseContext is readContext for the selected database.
func (cs *connState) databaseContext() context.Context {
	db := cs.session.DB()
	ctx := cs.readContext(cs.spaces.ids[db], cs.spaces.modes[db])
	if cs.noTouch {
		return hosting.WithOptions(ctx, hosting.Options{NoTouch: true})
	}
	return ctx
}

// setContext replaces the context of the following requests, and returns the previous one.
func (cs *connState) setContext(ctx context.Context) context.Context {
	previous := cs.ctx
	cs.ctx = ctx
	return previous
}

// awaitCommitted waits up to timeout milliseconds, or without a limit if that is 0, until the
// member's pending writes are committed. It gives up when the connection ends.
func (cs *connState) awaitCommitted(timeout int64) bool {
	// Usually nothing is pending. An expired context finds that out without watching the connection.
	expired, cancel := context.WithTimeout(cs.ctx, 0)
	defer cancel()
	if cs.commands.grid.Sync(expired) == nil {
		return true
	}
	ctx, done := cs.waiting()
	defer done()
	ctx, stop := context.WithTimeout(ctx, milliseconds(cmp.Or(timeout, math.MaxInt64)))
	defer stop()
	return cs.commands.grid.Sync(ctx) == nil
}
